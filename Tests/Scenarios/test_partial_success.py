"""A command whose result is lost, cut short or never reached doesn't exit with 0."""

import json
import signal
from collections.abc import Iterator
from contextlib import closing
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually
from harness.place import Place
from harness.shell import Shell
from test_client_failover import FaultyNode, failing
from test_failing_over import pair  # noqa: F401
from test_node_choice import fence
from test_sites import run


@pytest.fixture
def single(raftnode: Path, tmp_path: Path) -> Iterator[tuple[Node, Shell]]:
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.environment["TMPDIR"] = str(tmp_path)
        yield cluster.nodes[0], shell


def test_output_that_cannot_be_written(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        place = Place(cluster)
        place.start_archive()
        shell.run("raftnode put a 1; raftnode key new cluster.key")
        place.await_stored()
        commands = ["scan", "get a", "history", "key client --key cluster.key app", "user list", "manual", "--version"]
        for command in commands:
            assert "the output cannot be written" in shell.run(f"raftnode {command} >/dev/full", 74), command


def test_a_list_of_namespaces_that_is_cut_short(raftnode: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        client.pipeline(words for number in range(300) for words in (["SELECT", f"team{number}"], ["SET", "a", 1]))
        place = Place(cluster)
        assert "only the first 256" in place.run("namespaces", status=1).stdout
        assert '"more":true' in place.run("namespaces", "--json", status=1).stdout


def test_a_transfer_that_does_not_happen(raftnode: Path) -> None:
    with Cluster(raftnode, store="memory", arguments=["--election-timeout", "3"]) as cluster:
        place, leader = Place(cluster), cluster.await_leader()
        hung, other = (node for node in cluster.nodes if node is not leader)
        place.run("transfer", other.status()["id"], "--json")
        assert other.status()["role"] == "leader"
        assert hung.process
        hung.process.send_signal(signal.SIGSTOP)
        place.run("transfer", hung.address, "--ip", other.address, "--patience", 2, status=75)


def test_a_list_of_namespaces_without_the_requests_of_a_member(raftnode, tmp_path):
    with Cluster(raftnode, store="memory") as cluster:
        leader = cluster.await_leader()
        silent = next(node for node in cluster.nodes if node is not leader)
        with Shell(raftnode, tmp_path, [leader.port]) as shell:
            shell.run("raftnode put a 1; raftnode namespaces")
            with closing(FaultyNode(leader, failing("busy", "status"))) as faulty:
                shell.run(f"raftnode namespaces --ip {faulty.address}", 75)
            silent.kill()
            assert f"{silent.address} are missing" in shell.run("raftnode namespaces", 1)
            assert json.loads(shell.run("raftnode namespaces --json", 1))["unreachable"] == [silent.address]


@pytest.mark.parametrize("command", ["member list", "backup test file://$PWD", "key retire cluster.key"])
def test_a_node_in_no_cluster_knows_no_members(raftnode, tmp_path, command):
    with Cluster(raftnode, 2, starts=False) as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.run("raftnode key new cluster.key; raftnode key renew cluster.key; cp cluster.key before.key")
        node = cluster.nodes[0]
        node.start(extra=["--key", str(tmp_path / "cluster.key"), "--plain-clients", "all"])
        eventually("the node answers", node.status)
        assert "not in a cluster yet" in shell.run(f"raftnode {command}", 75)
        shell.run("cmp cluster.key before.key")


def test_a_fenced_node_knows_only_former_members(pair):  # noqa: F811
    _, main, west = pair
    fence(main, west)
    done = run(main, "member", "list")
    assert (done.returncode, done.stdout) == (75, "") and "is fenced" in done.stderr


def test_a_repair_that_the_verification_does_not_confirm(raftnode, tmp_path):
    class LosingDigests(FaultyNode):
        """Reports each check as if the source of the repair had missed it."""

        def relay(self, line):
            reply = json.loads(super().relay(line))
            for member in ((reply.get("checks") or {}).get("latest") or {}).get("members", []):
                if member["addr"] == source.address:
                    del member["digest"]
            return json.dumps(reply, separators=(",", ":")).encode() + b"\n"

    with Cluster(raftnode) as cluster, Shell(raftnode, tmp_path, []) as shell:
        source = cluster.await_leader()
        target = next(node for node in cluster.nodes if node is not source)
        with closing(LosingDigests(target, lambda _: None)) as relay:
            repair = f"raftnode member repair {target.address} --from {source.address} --ip {relay.address}"
            assert "does not confirm" in shell.run(repair, 75)


def test_a_password_that_is_no_text(single):
    _, shell = single
    assert "UTF-8" in shell.run("printf 'gr\\xfcn\\n' | raftnode user add app --role read", 64)
    assert "app" not in shell.run("raftnode user list")


def test_an_export_that_cannot_tell_whether_its_namespace_is_closed(single):
    node, shell = single
    with closing(FaultyNode(node, failing("not_ready", "namespaces"))) as faulty:
        shell.run(f"raftnode export team.rdb --namespace team --ip {faulty.address}", 75)
    shell.run("test ! -e team.rdb")


@pytest.mark.parametrize("wrapper", ["lock job", "register k v"])
def test_output_of_a_job_that_is_terminated(single, wrapper):
    _, shell = single
    job = "sh -c '(sleep 600; echo rest) > out & until test -e out; do :; done'"
    assert "outlived the command" in shell.run(f"raftnode {wrapper} --linger 0.2 -- {job}", 75)
    shell.run(f"raftnode {wrapper} --linger 0 -- {job}")
    shell.run(f"raftnode {wrapper} --linger 0.2 -- sh -c 'sleep 600 & exit 3'", 3)


def test_a_healthy_service_that_is_never_registered(single):
    node, shell = single
    with node.redis() as client:
        client.insist("ACL", "SETUSER", "app", "on", ">secret", "~own/*", "+@all")
    shell.environment.update(RAFTNODE_USER="app", RAFTNODE_PASSWORD="secret")
    service = "sh -c 'until grep -q \"keeps running\" notes; do sleep 0.01; done'"
    shell.run(f"raftnode register other/a up --check true -- {service} 2> notes", 75)
    assert "was never registered" in shell.lines("notes")[-1]
    shell.run("raftnode register own/a up --check true -- sh -c 'until raftnode get own/a; do sleep 0.01; done'")
    shell.run("raftnode register own/a up --check false -- true")


@pytest.mark.parametrize("lacks", ["login", "key"])
def test_no_recovery_beside_a_majority_that_cannot_be_asked(raftnode, tmp_path, lacks):
    with Shell(raftnode, tmp_path, []) as shell, Cluster(raftnode) as cluster:
        first, second, last = cluster.nodes
        shell.environment["RAFTNODE_ADDRS"] = first.address
        if lacks == "login":
            shell.run("echo secret | raftnode user add root --role admin")
            shell.run("RAFTNODE_PASSWORD=secret raftnode user remove default --user root")
            asking = "RAFTNODE_USER=root RAFTNODE_PASSWORD=secret"
        else:
            shell.run("raftnode key new cluster.key")
            cluster.kill()
            for node in (first, second):
                node.start(extra=["--key", str(tmp_path / "cluster.key")])
            asking = "RAFTNODE_KEY=cluster.key"
        last.kill()
        for node in (first, second):
            shell.run(f"until {asking} raftnode put a 1 --ip {node.address}; do sleep 0.1; done")
        recover = f"raftnode recover --force-new-cluster --volume {last.volume} --yes"
        assert "nothing was changed" in shell.run(recover, 1)
        second.kill()
        assert "done: " in shell.run(recover)


@pytest.mark.parametrize("reader", ["snapshot restore - -v new --ip 127.0.0.1:1", "snapshot inspect -", "import -"])
def test_a_pipe_that_is_cut(single, reader):
    _, shell = single
    shell.run("raftnode put a 1; raftnode snapshot save saved")
    for count in (0, 5, 20, 60, -1):
        output = shell.run(f"head -c {count} saved | raftnode {reader}", 1)
        assert "standard input" in output and "writes to the pipe" in output and ".fetched" not in output, count
    shell.run("test ! -e new; test -z \"$(ls | grep fetched)\"")


def test_a_pipe_of_redis_that_is_cut(single):
    _, shell = single
    shell.run("raftnode put a 1; raftnode export dump.rdb")
    assert "writes to the pipe" in shell.run("head -c -12 dump.rdb | raftnode import -", 1)
    (shell.folder / "log.aof").write_bytes(b"*3\r\n$3\r\nSET\r\n$1\r\nb\r\n$1\r\n1\r\n*3\r\n$3\r\nSE")
    assert "writes to the pipe" in shell.run("cat log.aof | raftnode import -", 1)
