"""The commands for shell scripts do no harm silently."""

import json
import os
import re
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.links import SlowLink
from harness.shell import Shell

HOLD = "sh -c 'echo $$ > running; sleep 600'"


@pytest.fixture
def single(raftnode: Path) -> Iterator[Cluster]:
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster


@pytest.fixture
def shell(raftnode: Path, single: Cluster, tmp_path: Path) -> Iterator[Shell]:
    with Shell(raftnode, tmp_path, [single.nodes[0].port]) as shell:
        yield shell


@pytest.fixture
def three(raftnode: Path) -> Iterator[Cluster]:
    with Cluster(raftnode) as cluster:
        yield cluster


@contextmanager
def frozen(*nodes: Node) -> Iterator[None]:
    for node in nodes:
        node.process.send_signal(signal.SIGSTOP)
    try:
        yield
    finally:
        for node in nodes:
            node.process.send_signal(signal.SIGCONT)


def await_waiters(shell: Shell, count: int) -> None:
    def waiters():
        return json.loads(shell.run("raftnode lock job --show --json || true"))["waiters"]

    eventually(f"{count} clients wait", lambda: waiters() == count)


# Processes that outlive their command


@pytest.mark.parametrize("wrapper", ["lock job", "register k v"])
def test_remaining_processes_finish_their_output(shell: Shell, wrapper: str) -> None:
    slow_gzip = "exec > out; cat > raw; sleep 1; gzip < raw"
    shell.run(f"raftnode {wrapper} -- bash -c 'seq 300000 | tee >({slow_gzip}) | sha256sum'")
    shell.run("gunzip < out | cmp - <(seq 300000)")


def test_remaining_processes_have_the_lock(shell: Shell) -> None:
    shell.run("raftnode lock job -- sh -c '(sleep 1; raftnode lock job --wait 0 -- true; echo $? > status) &'")
    assert shell.lines("status") == ["1"]


def test_a_terminated_daemon_is_named(shell: Shell) -> None:
    start = "sleep 600 & echo $! > daemon; until grep -q sleep /proc/$!/comm; do :; done"
    output = shell.run(f"raftnode lock job --linger 0.2 -- sh -c '{start}'", 75)
    assert f'{shell.lines("daemon")[0]} "sleep"' in output and "--leave-running" in output


@pytest.mark.parametrize(("fault", "status"), [("kill $holder", 143), ("raftnode delete job#raftnode.lock", 75)])
def test_an_interrupted_wait_for_them_is_a_failure(shell: Shell, fault: str, status: int) -> None:
    job = "sh -c '(while kill -0 $$; do sleep 0.01; done 2> /dev/null; echo > orphaned; exec sleep 600) &'"
    script = f"raftnode lock job --linger 1h -- {job} & holder=$!; until test -e orphaned; do sleep 0.01; done"
    assert "outlived the command" in shell.run(f"{script}; {fault}; wait $holder", status)


def test_a_daemon_can_stay(shell: Shell) -> None:
    assert shell.run("raftnode lock job --leave-running -- sh -c 'sleep 600 > /dev/null 2>&1 & echo $! > daemon'") == ""
    os.kill(int(shell.lines("daemon")[0]), signal.SIGKILL)
    assert shell.run("raftnode lock job --show", 1) == "free; 0 waiting\n"


# Failing nodes


def test_a_write_avoids_a_frozen_node(raftnode: Path, three: Cluster, tmp_path: Path) -> None:
    leader = three.await_leader()
    nodes = sorted(three.nodes, key=lambda node: node is leader)
    with Shell(raftnode, tmp_path, [node.port for node in nodes]) as shell:
        with frozen(nodes[0]):
            # The wait for the first node would outlast the test.
            shell.run("raftnode put k 1 --if-absent --patience 600; raftnode put k 2 --patience 600")
            stored = shell.run("raftnode get k --show-version --patience 600")
        shell.run(f"raftnode put other 1 --ip {nodes[0].address}")
        assert shell.run("raftnode get k --show-version") == stored and stored.endswith("\t2\n")


class ReplyDropper(SlowLink):
    """Closes a connection instead of passing on the reply to a put."""

    def carry(self, source: socket.socket, sink: socket.socket) -> None:
        with suppress(OSError):
            while (piece := source.recv(65536)) and not piece.startswith(b'{"type":"put","data"'):
                sink.sendall(piece)
            sink.shutdown(socket.SHUT_RDWR)


def test_a_write_whose_reply_is_lost_runs_once(shell: Shell, single: Cluster) -> None:
    node, port = single.nodes[0], free_ports(1)[0]
    ReplyDropper(port, node.port, 0)
    assert shell.run(f"raftnode put k 1 --if-absent --ip 127.0.0.1:{port},{node.address}") == "done\n"
    assert "unknown" in shell.run(f"raftnode put k 2 --ip 127.0.0.1:{port},127.0.0.1:{free_ports(1)[0]}", 75)


def test_closed_sessions_do_not_count_towards_the_rate_limit(single: Cluster) -> None:
    with single.nodes[0].json() as client:
        for _ in range(1_500):
            client.insist({"type": "session", "close": client.insist({"type": "session"})["session"]})


# Locks


@pytest.mark.parametrize("fault", ["FLUSHDB", "restart"])
def test_a_holder_notices_at_once_that_its_lock_is_gone(shell: Shell, single: Cluster, fault: str) -> None:
    holder = shell.start(f"exec raftnode lock job --ttl 1h -- {HOLD}")
    shell.await_lines("running")
    if fault == "restart":
        single.kill()
        single.start()
    else:
        with single.nodes[0].redis() as client:
            client.insist(fault)
    assert holder.wait(60) == 75


def test_the_holder_is_shown(shell: Shell) -> None:
    holder = shell.start(f"exec raftnode lock job -- {HOLD}")
    shell.await_lines("running")
    words = rf'held by process {holder.pid} on "{re.escape(socket.gethostname())}", for \d+ s'
    assert re.search(words, shell.run("raftnode lock job --wait 0 -- true", 1))
    assert re.fullmatch(f"{words}; 0 waiting\n", shell.run("raftnode lock job --show"))


def test_waiters_are_served_in_order(shell: Shell, single: Cluster) -> None:
    node, far = single.nodes[0], free_ports(1)[0]
    SlowLink(far, node.port, 30)
    holder = shell.start(f"exec raftnode lock job -- {HOLD}")
    shell.await_lines("running")
    waiters = []
    for number, port in enumerate([far, node.port, node.port, far, node.port]):
        waiters.append(shell.start(f"exec raftnode lock job --ip 127.0.0.1:{port} -- sh -c 'echo {number} >> order'"))
        await_waiters(shell, number + 1)
    waiters[1].kill()
    waiters[2].terminate()
    waiters[2].wait(60)
    holder.terminate()
    assert shell.await_lines("order", 3) == ["0", "3", "4"]
    await_waiters(shell, 0)


def test_a_distant_waiter_is_not_starved(shell: Shell, single: Cluster) -> None:
    far = free_ports(1)[0]
    SlowLink(far, single.nodes[0].port, 30)
    for _ in range(3):
        shell.start("while raftnode lock job -- sh -c 'echo >> turns; sleep 0.2'; do :; done")
    shell.await_lines("turns", 3)
    shell.run(f"raftnode lock job --wait 60 --ip 127.0.0.1:{far} -- true")


def test_a_client_without_a_queue_is_excluded(shell: Shell, single: Cluster) -> None:
    """These are the requests of version 0.6."""
    take = {"type": "put", "key": "job#raftnode.lock", "value": 7, "ttl": 600, "if_absent": True}
    with single.nodes[0].json() as client:
        client.insist(take)
        shell.start(f"exec raftnode lock job -- {HOLD}")
        await_waiters(shell, 1)
        assert not shell.lines("running")
        client.insist({"type": "delete", "key": take["key"], "if_value": 7})
        shell.await_lines("running")
        assert client.ask(take)["error"]["code"] == "condition_failed"
        assert all(item["key"].endswith("#raftnode.lock") for item in client.insist({"type": "scan"})["data"])


def test_a_user_who_may_use_only_the_key_of_the_lock(shell: Shell, single: Cluster) -> None:
    with single.nodes[0].redis() as client:
        client.insist("ACL", "SETUSER", "app", "on", ">secret", "~job#raftnode.lock", "+set", "+del", "+get")
    shell.environment.update(RAFTNODE_USER="app", RAFTNODE_PASSWORD="secret")
    job = "raftnode lock job -- flock -n exclusive sleep 0.5"
    assert [script.wait(60) for script in [shell.start(job) for _ in range(3)]] == [0, 0, 0]


# Watches


def test_a_failed_handler_runs_again_with_its_changes(shell: Shell) -> None:
    shell.run("raftnode put k/a 1")
    shell.start("raftnode watch k/ --current -- sh -c 'echo $(cat) >> runs; test -e works && echo >> done' 2> notes")
    assert shell.await_lines("runs", 2)[:2] == ["put k/a 1"] * 2
    shell.run("touch works")
    shell.await_lines("done")
    shell.run("raftnode put k/a 2")
    shell.await_lines("done", 2)
    assert shell.lines("runs")[-2:] == ["put k/a 1", "put k/a 2"]


def test_lost_history_without_a_change_runs_no_handler(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1) as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        node = cluster.nodes[0]
        with node.redis() as client:
            client.insist("HSET", "k/hash", "f", 1)
        watcher = shell.start("exec raftnode watch k/ --current -- sh -c 'echo $(cut -f 1,2) >> runs' 2> notes")
        shell.await_lines("runs")
        watcher.send_signal(signal.SIGSTOP)
        shell.run("raftnode put other 1")
        node.stop()
        cluster.start()
        watcher.send_signal(signal.SIGCONT)
        eventually("the watch has lost its position", lambda: "missed" in "".join(shell.lines("notes")))
        shell.run("raftnode put k/a 1")
        assert shell.await_lines("runs", 2) == ["put k/hash", "missed put k/a"]


def test_a_rolling_restart_runs_no_handler(raftnode: Path, three: Cluster, tmp_path: Path) -> None:
    with Shell(raftnode, tmp_path, [node.port for node in three.nodes]) as shell:
        with three.nodes[0].redis() as client:
            client.insist("HSET", "k/hash", "f", 1)
        shell.start("exec raftnode watch k/ --current -- sh -c 'echo $(cut -f 1,2) >> runs' 2> notes")
        shell.await_lines("runs")
        # A node that has restarted knows no change from before this write.
        shell.run("raftnode put other 1")
        for node in three.nodes:
            assert node.stop() == 0
            node.start()
            node.await_ready()
        shell.run("raftnode put k/a 1")
        assert shell.await_lines("runs", 2) == ["put k/hash", "put k/a"]


def test_a_ping_tells_how_far_a_watch_has_come(single: Cluster) -> None:
    # In some rounds, both writes share a millisecond, so the second gets the first revision of the watch.
    for _ in range(100):
        with single.nodes[0].json() as watcher, single.nodes[0].json() as writer:
            writer.insist({"type": "put", "key": "other", "value": 0})
            watcher.insist({"type": "watch", "key": "quiet", "progress": True, "id": 1})
            version = writer.insist({"type": "put", "key": "other", "value": 1, "version": True})["version"]
            line = watcher.ask({"type": "ping"})
            assert line["type"] == "progress" and line["index"] >= version


def test_a_ping_after_a_slow_write_tells_of_it(single: Cluster) -> None:
    # Such a write ends its slice of applying before its entry has ended.
    with single.nodes[0].json() as watcher, single.nodes[0].redis() as writer:
        watcher.insist({"type": "watch", "key": "quiet", "progress": True, "id": 1})
        for _ in range(100):
            writer.insist("EVAL", "for i = 1, 15000 do end redis.call('SET', 'other', 1)", 0)
            assert watcher.ask({"type": "ping"})["type"] == "progress"
            watcher.read_line()


def test_a_watch_outlives_its_only_node(raftnode: Path, three: Cluster, tmp_path: Path) -> None:
    leader = three.await_leader()
    first = next(node for node in three.nodes if node is not leader)
    with Shell(raftnode, tmp_path, [leader.port]) as shell:
        shell.run("raftnode put k 0")
        shell.start(f"raftnode watch k --current --ip {first.address} > changes")
        shell.await_lines("changes")
        shell.run(f"raftnode member remove {first.address}")
        first.kill()
        shell.run("raftnode put k 1; raftnode put k 2")
        assert shell.await_lines("changes", 3) == [f"put\tk\t{number}" for number in range(3)]


@pytest.fixture
def late_notices(shell: Shell) -> None:
    source = Path(__file__).with_name("late_notice.c")
    subprocess.run(["clang", "-shared", "-fPIC", "-o", shell.folder / "late.so", source], check=True)


@pytest.mark.usefixtures("late_notices")
def test_no_notice_follows_the_loss_of_a_lock(shell: Shell, single: Cluster) -> None:
    command = "sh -c 'echo > running; sleep 600'"
    holder = shell.start(f"LD_PRELOAD=./late.so raftnode lock job --ttl 2 -- {command} 2> notes")
    shell.await_lines("running")
    single.kill()
    assert holder.wait(60) == 75
    assert "is lost" in shell.lines("notes")[-1]


@pytest.mark.usefixtures("late_notices")
def test_a_watch_warns_while_it_has_no_connection(shell: Shell, single: Cluster) -> None:
    shell.run("raftnode put k 0")
    shell.start("LD_PRELOAD=./late.so raftnode watch k --current > changes 2> notes")
    shell.await_lines("changes")
    single.kill()
    assert "no connection" in shell.await_lines("notes")[0]
    single.start()
    assert "connected" in shell.await_lines("notes", 2)[1]


# Registrations


def test_the_key_goes_before_the_service_drains(shell: Shell) -> None:
    service = """sh -c 'trap "raftnode get s > seen; exit" TERM; echo > running; sleep 600 & wait'"""
    registrar = shell.start(f"exec raftnode register s up --ttl 1h -- {service}")
    shell.await_lines("running")
    registrar.terminate()
    assert shell.await_lines("seen") == ["null"]


def test_a_health_check_decides_when_the_key_exists(shell: Shell) -> None:
    shell.run("raftnode put s/first 0")
    shell.start("raftnode watch s/ --current > changes")
    shell.await_lines("changes")
    check = "--check 'echo >> checks & wait; test -e healthy' --check-interval 100ms"
    shell.start(f"exec raftnode register s/a up --ttl 1h {check} -- {HOLD} 2> notes")
    shell.await_lines("checks", 2)
    assert shell.run("raftnode get s/a", 1) == "null\n"
    for count, action in enumerate(["touch", "rm", "touch"], 2):
        shell.run(f"{action} healthy")
        shell.await_lines("changes", count)
    assert shell.lines("changes")[1:] == ['put\ts/a\t"up"', "delete\ts/a", 'put\ts/a\t"up"']


def test_a_health_check_that_hangs_is_killed(shell: Shell) -> None:
    check = "--check 'flock -n exclusive sh -c \"echo >> checks; sleep 600\"'"
    shell.start(f"exec raftnode register s up --ttl 1 {check} -- {HOLD} 2> notes")
    shell.await_lines("checks", 2)
    assert "takes longer" in shell.await_lines("notes")[0]
    assert shell.run("raftnode get s", 1) == "null\n"


def test_a_health_check_ends_with_a_killed_registration(shell: Shell) -> None:
    check = "--check 'flock exclusive sh -c \"echo >> checks; sleep 120\"'"
    registrar = shell.start(f"exec raftnode register s up --ttl 1h {check} -- {HOLD}")
    shell.await_lines("checks")
    registrar.kill()
    shell.run("flock --wait 60 exclusive true")


def test_a_living_service_outlasts_an_outage(raftnode: Path, three: Cluster, tmp_path: Path) -> None:
    with Shell(raftnode, tmp_path, [node.port for node in three.nodes]) as shell:
        shell.start(f"exec raftnode register s/living up -- {HOLD}")
        shell.await_lines("running")
        shell.start("raftnode watch s/ --current > changes")
        shell.await_lines("changes")
        shell.run("raftnode put s/plain 1 --ttl 10")
        with frozen(*three.nodes[:2]):
            time.sleep(13)
        shell.await_lines("changes", 3)
        shell.run("raftnode put s/last 1")
        assert shell.await_lines("changes", 4)[1:] == ["put\ts/plain\t1", "expire\ts/plain", "put\ts/last\t1"]
