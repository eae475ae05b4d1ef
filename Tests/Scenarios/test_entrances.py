"""No way into a node has a narrower rule than the others, or than Redis.

REDIS_SERVER names another executable of Redis than `redis-server`.
"""

import fcntl
import os
import resource
import socket
import sys
import termios
from contextlib import ExitStack, suppress

import pytest
from harness.clients import framed
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer
from harness.shell import Shell

SERVER = os.environ.get("REDIS_SERVER", "redis-server")
MARK = "\ufeff"
FIRST_LINES = [
    "# orders",
    "-- orders",
    "// orders",
    "; orders",
    "1. Orders",
    "Überblick",
    "“SET” a 1",
    "\r\n\r\n# late",
]
FIRST_LINES += ['"SET" "a" "1"', "'SET' a 1", MARK + "SET a 1", MARK, MARK + "# orders", MARK + "*1\r\n$4\r\nPING"]


@pytest.fixture(scope="module")
def node(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.nodes[0]


@pytest.fixture(scope="module")
def control():
    with RedisServer(SERVER) as server:
        yield server


@pytest.fixture
def shell(raftnode, node, tmp_path):
    with Shell(raftnode, tmp_path, [node.port]) as shell:
        yield shell


@pytest.mark.parametrize("first", FIRST_LINES)
def test_piped_input_is_read_as_redis_reads_it(shell, node, control, first):
    (shell.folder / "input").write_bytes(f"{first}\r\nSET b 2\r\n".encode())
    ours, theirs = (
        shell.run(f"cli='redis-cli -p {port}'; $cli FLUSHALL; $cli --pipe < input 2>errors | tail -n 1; $cli MGET a b")
        for port in (node.port, control.port)
    )
    assert ours == theirs and ours.endswith("\n2\n")


def test_hello_lists_the_modules(node, control):
    for client in node.redis(), control.client():
        with client:
            hello = client.insist("HELLO", 3)
            assert hello.raw.endswith(b"modules\r\n" + client.insist("MODULE", "LIST").raw)


@pytest.mark.parametrize(
    ("password", "words"),
    [
        ("secret ", "ends with a space"),
        (" secret", "begins with a space"),
        ("secret\t", "ends with a tab"),
        ("secret\u00a0", "ends with the invisible character U+00A0"),
        ("secret\u200b", "ends with the invisible character U+200B"),
    ],
)
def test_a_message_names_a_blank_in_a_password(shell, node, control, password, words):
    (shell.folder / "password").write_text(password + "\n")
    assert words in shell.run("raftnode user add app --role read --replace < password 2>&1")
    declared = "echo 'user add app --role read --password-file password' > file"
    assert words in shell.run(f"{declared}; raftnode --ip 127.0.0.1:5000 --check-config --provision file")
    with node.redis() as ours, control.client() as theirs:
        theirs.insist("ACL", "SETUSER", "app", "reset", "on", f">{password}")
        for client in ours, theirs:
            assert client.call("AUTH", "app", "secret").is_error and not client.call("AUTH", "app", password).is_error
    shell.environment.update(RAFTNODE_USER="app", RAFTNODE_PASSWORD=password.replace("secret", "wrong"))
    for script in "raftnode get a", "raftnode watch a":
        assert words in shell.run(f"if {script}; then exit 1; fi")


@pytest.mark.skipif(sys.platform != "linux", reason="other systems have small buffers for Unix sockets")
def test_subscribers_on_the_unix_socket_that_stop_reading_are_shed(raftnode):
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    options = ["--unixsocket", "socket", "--memory-limit", "256MiB"]
    with Cluster(raftnode, 1, store="memory", arguments=options) as cluster, ExitStack() as stack:
        node = cluster.nodes[0]
        subscribers = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(1_400)]
        for subscriber in subscribers:
            subscriber.connect(str(node.folder / "socket"))
            subscriber.sendall(framed(["SUBSCRIBE", "news"]))
            assert subscriber.recv(100).endswith(b":1\r\n")

        def has_shed():
            with node.redis() as client, suppress(ConnectionError):
                return int(client.insist("PUBLISH", "news", "x" * 16_000).text) < 1_000

        eventually("the node sheds subscribers", has_shed)
        # The kernel charges the node for these bytes until their clients read them, even after a close.
        unread = [int.from_bytes(fcntl.ioctl(each, termios.FIONREAD, bytes(4)), sys.byteorder) for each in subscribers]
        assert sum(unread) < 32 << 20
        node.await_ready()


def test_a_rule_for_strings_withholds_documents(raftnode):
    with Cluster(raftnode, 1, store="memory") as cluster:
        with cluster.nodes[0].redis() as admin, cluster.nodes[0].redis() as client:
            admin.insist("ACL", "SETUSER", "app", "on", ">secret", "~*", "+@read")
            client.insist("AUTH", "app", "secret")
            client.insist("JSON.GET", "a")
            admin.insist("ACL", "SETUSER", "app", "-@string")
            assert client.call("JSON.GET", "a").text.startswith(b"NOPERM")
