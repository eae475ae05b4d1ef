"""The commands for shell scripts, with one real node."""

import json
import os
import re
import signal
from collections.abc import Iterator
from pathlib import Path

import pytest
from harness.cluster import Cluster, Node, eventually
from harness.shell import Shell

# The kernel's lock on a file lasts while any of its processes lives. One is an orphan in another session.
# Only `wait` lets the trap run at once. A `sleep` that starts just after the signal would delay it beyond SIGKILL.
STUBBORN = """sh -c 'exec 9> exclusive; flock 9; (trap "" TERM; setsid sleep 600 &)
  trap "echo > warned" TERM; sleep 600 & echo $PPID > guard; while :; do wait; sleep 600 & done'"""


@pytest.fixture(scope="module")
def node(raftnode: Path) -> Iterator[Node]:
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.await_leader()


@pytest.fixture
def shell(raftnode: Path, node: Node, tmp_path: Path) -> Iterator[Shell]:
    with node.redis() as client:
        client.insist("FLUSHALL")
    with Shell(raftnode, tmp_path, [node.port]) as shell:
        yield shell


def test_the_examples_of_the_manual(shell: Shell) -> None:
    page = (Path(__file__).parents[2] / "Docs/operating/shell.md").read_text()
    lines = "".join(re.findall(r"```console\n(.*?)```", page, re.DOTALL)).splitlines()
    output = shell.run("\n".join(line[2:] for line in lines if line.startswith("$ ")))
    assert output
    assert output.splitlines() == [line for line in lines if not line.startswith("$ ")]


@pytest.mark.parametrize(
    "content", [b"", b"null", b'{ "a": 1 }\n\n', "\ufeffé\0\r\n".encode(), bytes(range(256)) * 8192], ids=len
)
def test_a_file_comes_back_unchanged(shell: Shell, content: bytes) -> None:
    (shell.folder / "file").write_bytes(content)
    shell.run("cat file | raftnode put k -n shop --ttl 1h --file -; raftnode get k -n shop --raw | cmp - file")
    shell.run("raftnode put k -n shop --if-absent --file file", 1)


def test_a_dash_is_a_value(shell: Shell) -> None:
    assert shell.run("echo other | raftnode put k - 2> hint; raftnode get k") == 'done\n"-"\n'
    assert "--file -" in shell.lines("hint")[0]


@pytest.mark.parametrize(
    ("words", "status", "message"),
    [
        ("put k", 64, "--file"),
        ("put k -1", 64, "begins with -"),
        ("put k 1 --ttl 0", 64, "--ttl"),
        ("put k --file absent", 64, "No such file"),
        ("delete --prefix ''", 64, "--all"),
        ("lock job", 64, "command"),
        ("lock -- echo hello", 64, "name"),
        ("lock job -- 'echo hello'", 127, "sh -c"),
        ("lock job -- ./bin", 126, "Permission denied"),
        ("get k --raw --show-version > /dev/full", 74, "No space"),
    ],
)
def test_errors_name_their_cause(shell: Shell, words: str, status: int, message: str) -> None:
    assert message in shell.run(f"raftnode {words}", status)


def test_a_prefix_is_no_pattern(shell: Shell, node: Node) -> None:
    with node.redis() as client:
        client.insist("MSET", "ab", 1, b"a*\xff", 1, *(word for n in range(1100) for word in (f"a*{n}", "1")))
    assert shell.run("raftnode lock 'a*' -- raftnode delete --prefix 'a*'") == "deleted 1101 keys\n"
    assert shell.run("raftnode scan; raftnode delete --prefix '' --all") == 'ab\t"1"\ndeleted 1 key\n'


@pytest.mark.parametrize("wrapper", ["lock job", "register k v"])
def test_a_command_runs_as_it_would_alone(shell: Shell, wrapper: str) -> None:
    probe = """sh -c 'cat; umask; ls /proc/self/fd; env --list-signal-handling true
      printf "%s," "$ODD" "$@" | od -c; exit 7' sh '$(id)' '' -- --help $'\\xff'"""
    start = "umask 027; trap '' HUP; echo input | ODD=$'\\xfe'"
    assert shell.run(f"{start} raftnode {wrapper} -- {probe}", 7) == shell.run(f"{start} {probe}", 7)
    assert shell.run("raftnode scan") == ""


@pytest.mark.parametrize("fault", ["killed", "stopped", "group killed", "group stopped", "guard killed"])
def test_no_process_outlives_the_lock(shell: Shell, fault: str) -> None:
    holder = shell.start(f"exec raftnode lock job --ttl 2 -- {STUBBORN}")
    guard = int(shell.await_lines("guard")[0])
    target = {"group": -holder.pid, "guard": guard}.get(fault.split()[0], holder.pid)
    os.kill(target, signal.SIGKILL if "killed" in fault else signal.SIGSTOP)
    shell.run("raftnode lock job -- flock -n exclusive true")
    assert bool(shell.lines("warned")) == (fault not in ("group killed", "guard killed"))
    holder.send_signal(signal.SIGCONT)
    assert holder.wait(60) == (-signal.SIGKILL if fault in ("killed", "group killed") else 75)


def test_a_command_awaits_a_slow_guard(shell: Shell) -> None:
    (shell.folder / "slow.c").write_text("""#include <sys/syscall.h>
      #include <unistd.h>
      pid_t setsid(void) { sleep(1); return syscall(SYS_setsid); }""")
    shell.run("cc -shared -fPIC slow.c -o slow.so")
    probe = "python3 -c 'import os; print(os.getpgid(os.getppid()) == os.getpgrp())'"
    assert shell.run(f"LD_PRELOAD=./slow.so raftnode lock job -- {probe}") == "False\n"


def test_a_finished_job_keeps_its_status(shell: Shell) -> None:
    holder = shell.start("mkfifo go; exec raftnode lock job --ttl 2 -- sh -c 'echo > running; cat go; exit 5'")
    shell.await_lines("running")
    holder.send_signal(signal.SIGSTOP)
    shell.run("echo > go; raftnode lock job -- true")
    holder.send_signal(signal.SIGCONT)
    assert holder.wait(60) == 5


def test_leftovers_end_before_the_release(shell: Shell) -> None:
    shell.run("raftnode lock job --linger 0.2 -- flock exclusive setsid -f sleep 600", 75)
    shell.run("flock -n exclusive true")


def test_a_removed_lock_ends_the_command(shell: Shell) -> None:
    command = """sh -c 'raftnode delete "job#raftnode.lock"; sleep 600'"""
    assert "was removed" in shell.run(f"raftnode lock job --ttl 3 -- {command}", 75)


def test_a_lost_lock_does_not_await_its_release(shell: Shell, node: Node) -> None:
    command = """sh -c 'trap "echo > ended; exit" TERM; echo > running; sleep 600 & wait'"""
    holder = shell.start(f"exec raftnode lock job --ttl 5 -- {command} 2> notes")
    shell.await_lines("running")
    assert node.process
    node.process.send_signal(signal.SIGSTOP)
    try:
        shell.await_lines("ended")
        # A release would wait for all of --ttl.
        assert holder.wait(4) == 75
    finally:
        node.process.send_signal(signal.SIGCONT)
    assert "lost" in shell.lines("notes")[-1]


def test_the_lock_lasts_while_a_command_cleans_up(shell: Shell) -> None:
    command = """sh -c 'trap "sleep 3; exit 9" TERM; echo > running; sleep 600 & wait'"""
    holder = shell.start(f"exec raftnode lock job --ttl 3 -- {command}")
    shell.await_lines("running")
    assert shell.run("timeout --preserve-status 0.5 raftnode lock job -- echo ran", 143) == ""
    holder.terminate()
    assert holder.wait(60) == 9


def test_a_command_has_the_terminal(shell: Shell) -> None:
    keyboard, terminal = os.openpty()
    command = """sh -c 'trap "echo INT >> got" INT; trap "exit 3" TERM; read line < /dev/tty; echo $line >> got
      while :; do sleep 1 & wait; done'"""
    holder = shell.start(f"exec raftnode lock job -- {command} <> {os.ttyname(terminal)}")
    os.write(keyboard, b"typed\n")
    shell.await_lines("got")
    os.write(keyboard, b"\x03")
    shell.await_lines("got", 2)
    holder.terminate()
    assert (holder.wait(60), shell.lines("got")) == (3, ["typed", "INT"])


def test_renewals_and_restarts_are_no_changes(shell: Shell) -> None:
    service = "exec raftnode register s/a here --ttl 3 -- sh -c 'echo >> started; sleep 600' 2>> notes"
    old = shell.start(service)
    shell.await_lines("started")
    shell.start("raftnode watch s/ --current --no-retry -- sh -c 'echo run $(cat) >> runs; exit 1'")
    shell.await_lines("runs")
    new = shell.start(service)
    assert "another client" in shell.await_lines("notes")[0]
    old.terminate()
    assert old.wait(60) == -signal.SIGTERM
    before = shell.run("raftnode get s/a --show-version")
    eventually("the key is renewed", lambda: shell.run("raftnode get s/a --show-version") != before)
    new.terminate()
    assert shell.await_lines("runs", 2) == ['run put s/a "here"', "run delete s/a"]


def test_a_watch_shows_every_kind_of_change(shell: Shell, node: Node) -> None:
    shell.run("raftnode put a 1")
    shell.start("raftnode watch '' --current > lines & raftnode watch '' --current --json > objects")
    shell.await_lines("lines")
    shell.await_lines("objects")
    shell.run("raftnode lock job -- raftnode put $'b\\n' $'x\\ty' --ttl 1ms")
    shell.await_lines("lines", 3)
    with node.redis() as client:
        client.pipeline([("SET", b"\xff", b"\xfe"), ("HSET", "h", "f", 1)])
        client.insist("HSET", "h", "f", 2)
        client.insist("FLUSHALL")
    changes = ['put\t"b\\n"\t"x\\ty"', 'expire\t"b\\n"', 'put\t{"base64":"/w=="}\t{"base64":"/g=="}']
    changes += ['put\th\t{"kind":"hash"}'] * 2 + ["clear"]
    assert shell.await_lines("lines", 7)[1:] == changes
    second = json.loads(shell.await_lines("objects", 7)[1])
    assert shell.run(f"raftnode watch '' --from {second.pop('version')} | head -n 6").splitlines() == changes
    assert second == {"type": "put", "key": "b\n", "value": "x\ty"}


def test_the_current_values_include_a_key_that_is_written_meanwhile(shell: Shell, node: Node) -> None:
    with node.redis() as client:
        client.insist("MSET", *(word for n in range(1000, 2100) for word in (f"k{n}", "x" * 200)))
        # The first page fills the pipe, so the watch can't read the second yet.
        output = shell.start("raftnode watch k --current").stdout
        assert output and output.readline()
        for key, value in (("k2050", "older"), ("k2050", "newer"), ("k0", "last")):
            client.insist("SET", key, value)
    lines = [output.readline() for _ in range(1100)]
    assert (lines[1049], lines[-1]) == ('put\tk2050\t"newer"\n', 'put\tk0\t"last"\n')


def test_user_add_warns_while_default_is_open_and_causes_no_denial(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="memory") as cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:

        def warns(words: str) -> bool:
            return "without a password" in shell.run(f"echo secret | raftnode user add {words}")

        assert warns("app --role write")
        # The first admin, and an admin's own demotion, take the right to list users from the command's client.
        assert warns("root --role admin")
        shell.environment.update(RAFTNODE_USER="root", RAFTNODE_PASSWORD="secret")
        assert warns("second --role admin")
        assert warns("root --role read")
        shell.environment["RAFTNODE_USER"] = "second"
        assert not warns("default --role read")
        assert not warns("other --role read")
        with cluster.nodes[0].redis() as client:
            client.insist("AUTH", "second", "secret")
            client.insist("ACL", "SETUSER", "cannot-list", "on", ">secret", "+acl|setuser")
            blind = "echo secret | raftnode user add new --role read --user cannot-list"
            assert "--replace" in shell.run(blind, 64)
            shell.run(f"{blind} --replace")
            assert not client.insist("ACL", "LOG").items
            assert "forbidden" in shell.run("echo secret | raftnode user add x --role read --user app", 75)
            assert b"acl_access_denied_cmd:1\r" in client.insist("INFO", "stats").raw


def test_a_limited_user_with_tls(raftnode: Path, tmp_path: Path) -> None:
    arguments = ["--key", str(tmp_path / "key"), "--plain-clients", "all"]
    cluster = Cluster(raftnode, 1, store="memory", arguments=arguments, starts=False)
    with cluster, Shell(raftnode, tmp_path, [cluster.nodes[0].port]) as shell:
        shell.run("raftnode key new key; raftnode key authority key > ca.pem")
        cluster.start()
        shell.run("echo long-secret | raftnode user add root --role admin --key key")
        with cluster.nodes[0].redis() as client:
            client.insist("AUTH", "root", "long-secret")
            client.insist("ACL", "SETUSER", "app", "on", ">secret", "~app/*", "db=shop", "+@read", "+@write", "+select")
        shell.run("raftnode user remove default --key key; raftnode lock job --key key -- true")
        assert "--user" in shell.run("raftnode lock job --authority ca.pem -- true", 75)
        shell.environment.update(RAFTNODE_USER="app", RAFTNODE_PASSWORD="secret", RAFTNODE_AUTHORITY="ca.pem")
        nested = "raftnode lock app/job -n shop -- raftnode register app/k 1 -n shop --"
        assert shell.run(f"{nested} sh -c 'raftnode watch app/ -n shop --current | head -n 1'") == "put\tapp/k\t1\n"
        shell.run("printf '\\377' | raftnode put app/b -n shop --file -")
        assert shell.run("raftnode delete --prefix app/ -n shop") == "deleted 1 key\n"
        for words in ("lock job -n shop", "register app/k 1", "watch other -n shop --current"):
            assert "--namespace" in shell.run(f"raftnode {words} -- touch ran", 75)
        for words in ("get app/k", "put app/k 1", "delete app/k", "scan app/"):
            assert '--namespace "default"' in shell.run(f"raftnode {words}", 75)
        assert not (tmp_path / "ran").exists()
