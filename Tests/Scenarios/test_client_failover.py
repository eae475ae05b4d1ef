"""All subcommands choose their nodes, and repeat their requests, by the same rules."""

import json
import socket
import time
from collections.abc import Callable, Iterator
from contextlib import closing, suppress
from pathlib import Path

import pytest
from harness.clients import JSON
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.links import SlowLink
from harness.shell import Shell

REFUSED = ["no_leader", "not_ready", "busy", "stopping", "too_many_connections", "too_many_sessions", "login_required"]
UNCERTAIN = ["deadline", "snapshot", "leader_changed"]


class FaultyNode(SlowLink):
    """Relays JSON requests to a node. If `fault` returns a code, the reply is that error."""

    def __init__(self, node: Node, fault: Callable[[JSON], str | None], port: int = 0) -> None:
        self.fault = fault
        self.requests: list[JSON] = []
        super().__init__(port or free_ports(1)[0], node.port, 0)
        self.address = f"127.0.0.1:{self.listener.getsockname()[1]}"

    def serve(self, near: socket.socket) -> None:
        with suppress(OSError), near, near.makefile("rb") as lines:
            for line in lines:
                request = json.loads(line)
                self.requests.append(request)
                code = self.fault(request)
                reply = b"" if code in REFUSED else self.relay(line)
                if code:
                    error = {"code": code, "message": code, "outcome": "unknown" if reply else "not_executed"}
                    reply = json.dumps({"type": request["type"], "data": False, "error": error}).encode() + b"\n"
                near.sendall(reply)

    def relay(self, line: bytes) -> bytes:
        with socket.create_connection(("127.0.0.1", self.target)) as far, far.makefile("rb") as replies:
            far.sendall(line)
            return replies.readline()


def failing(code: str, *types: str) -> Callable[[JSON], str | None]:
    return lambda request: code if request["type"] in types else None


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


@pytest.mark.parametrize("code", REFUSED + UNCERTAIN)
def test_every_command_gets_past_an_error_of_one_node(shell, node, code):
    with closing(FaultyNode(node, failing(code, "put", "get", "batch", "watch"))) as faulty:
        shell.environment["RAFTNODE_ADDRS"] = f"{faulty.address},{node.address}"
        assert shell.run("raftnode put k 1 --if-absent; raftnode get k") == "done\n1\n"
        assert shell.run("raftnode lock job --wait 0 -- echo held") == "held\n"
        assert shell.run("raftnode register s 2 -- raftnode get s") == "2\n"
        assert shell.run("raftnode watch k --current | head -n 1") == "put\tk\t1\n"
    assert {"put", "get", "batch", "watch"} <= {request["type"] for request in faulty.requests}


def test_a_write_without_a_session_is_not_repeated(shell, node):
    shell.run("raftnode put k 1")
    with closing(FaultyNode(node, failing("deadline", "batch"))) as faulty:
        assert "unknown" in shell.run(f"raftnode delete --prefix k --ip {faulty.address},{node.address}", 75)


def test_a_node_is_greeted_only_once(shell, node):
    shell.run("raftnode put k 1")
    with closing(FaultyNode(node, lambda _: None)) as first:
        shell.run(f"raftnode delete --prefix k --ip {first.address},{node.address}")
    assert [request["type"] for request in first.requests] == ["status", "scan", "batch"]


def test_the_next_node_closes_the_session(shell, node):
    with (
        closing(FaultyNode(node, lambda request: "deadline" if "close" in request else None)) as first,
        closing(FaultyNode(node, lambda _: None)) as second,
    ):
        shell.run(f"raftnode put k 1 --ip {first.address},{second.address}")
    assert ["close" in request for request in second.requests] == [True]


@pytest.mark.parametrize(
    ("code", "kind", "status", "words"),
    [
        ("no_leader", "session", 75, "not_executed"),
        ("deadline", "session", 75, "not_executed"),
        ("deadline", "put", 75, "unknown"),
        ("too_many_sessions", "session", 0, "done"),
    ],
)
def test_the_status_if_only_one_node_answers(shell, node, code, kind, status, words):
    with closing(FaultyNode(node, failing(code, kind))) as faulty:
        assert words in shell.run(f"raftnode put k 1 --ip {faulty.address},127.0.0.1:{free_ports(1)[0]}", status)


def test_a_slow_login_is_not_abandoned(shell, node):
    def delay_first_login(request):
        if request["type"] == "login" and [each["type"] for each in slow.requests].count("login") == 1:
            time.sleep(2.5)

    with node.redis() as client:
        client.insist("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all")
        client.insist("AUTH", "app", "secret")
    shell.environment.update(RAFTNODE_USER="app", RAFTNODE_PASSWORD="secret")
    with closing(FaultyNode(node, delay_first_login)) as slow, closing(FaultyNode(node, lambda _: None)) as other:
        assert shell.run(f"raftnode register s 2 --ip {slow.address},{other.address} -- echo up") == "up\n"
    assert other.requests == []


def test_only_a_member_gets_the_password(raftnode, node, tmp_path):
    with Cluster(raftnode) as cluster, Shell(raftnode, tmp_path, [each.port for each in cluster.nodes]) as shell:
        given, other, member = cluster.nodes
        with given.redis() as client:
            client.insist("SET", "k", 0)
            client.insist("ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all")
            client.insist("AUTH", "app", "secret")
            client.insist("ACL", "SETUSER", "default", "off")
        shell.environment.update(RAFTNODE_USER="app", RAFTNODE_PASSWORD="secret")
        shell.start(f"raftnode watch k --current --ip {given.address} > changes 2> notes")
        shell.await_lines("changes")
        cluster.kill()
        # A node of another cluster now has the address of a member.
        with closing(FaultyNode(node, lambda _: None, other.port)) as stranger:
            eventually("the watch has tried it twice", lambda: len(stranger.requests) >= 2)
        assert "secret" not in json.dumps(stranger.requests)
        other.start()
        member.start()
        put = "raftnode put k 1 --document"
        eventually("a write succeeds", lambda: shell.start(put).communicate()[0] == "done\n")
        eventually("the watch has logged in at a member", lambda: "put\tk\t1" in shell.lines("changes"))
