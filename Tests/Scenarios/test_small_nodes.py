"""A node with little memory starts, refuses or sheds clients, but never crashes or exceeds its limit."""

import json
import os
import re
import resource
import socket
from contextlib import ExitStack
from pathlib import Path

import pytest
from harness.clients import framed
from harness.cluster import Cluster, Node, eventually, with_memory
from test_containers import SMALL, figure
from test_default_store import choose_store

MIB = 1 << 20
PATIENT = ["--request-timeout", "300"]
# With these, a node takes no snapshot until it stops, like one that was killed during each snapshot.
LONG_LOG = ["--write-buffer-bytes", "1GiB", "--memory-limit", "16GiB"]


def store(node: Node, count: int, size: int, keys: int | None = None) -> dict[str, bytes]:
    """Returns the last value of each key."""
    values, filling = {}, os.urandom(size)
    with node.redis(300) as client:
        for number in range(count):
            key = f"k{number % (keys or count)}"
            values[key] = b"%d" % number + filling
            client.insist("SET", key, values[key])
    return values


def expect(node: Node, values: dict[str, bytes]) -> None:
    node.await_ready()
    with node.redis(300) as client:
        assert [key for key, value in values.items() if client.insist("GET", key).text != value] == []


def refusal(node: Node, executable: Path, *extra: str) -> int:
    """Starts a node that must refuse, and returns the mebibytes that it asks for."""
    node.start(executable, extra)
    assert node.await_end(120) == 74
    need = re.findall(r"needs about (\d+) MiB, but the limit is \d+ MiB, from .*--store database", node.log)
    return int(need[-1])


def test_a_log_that_is_larger_than_the_memory_is_replayed(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="log", arguments=PATIENT, starts=False) as cluster:
        (node,) = cluster.nodes
        cluster.start(extra=LONG_LOG)
        values = store(node, 60, 3_500_000, keys=16)
        node.kill()
        assert sum(node.file_sizes("**/consensus/*").values()) > 190 * MIB
        node.start(with_memory(raftnode, 192, tmp_path))
        expect(node, values)


def test_a_replaying_leader_serves_a_member_that_lags(raftnode: Path) -> None:
    with Cluster(raftnode, store="log", arguments=[*PATIENT, *LONG_LOG]) as cluster:
        leader = cluster.await_leader()
        behind, absent = (node for node in cluster.nodes if node is not leader)
        behind.kill()
        values = store(leader, 200, 100_000, keys=50)
        cluster.kill()
        for node in leader, behind:
            node.start()
        expect(behind, values)
        absent.start()
        for node in leader, absent:
            expect(node, values)


@pytest.mark.parametrize("size", [MIB // 8, 46 * MIB], ids=["short values", "long values"])
def test_a_snapshot_that_does_not_fit_is_refused(raftnode: Path, tmp_path: Path, size: int) -> None:
    def files() -> dict[Path, int]:
        return {path: hash(path.read_bytes()) for path in node.file_sizes() if path.name != "LOCK"}

    with Cluster(raftnode, 1, store="log", arguments=PATIENT, starts=False) as cluster:
        (node,) = cluster.nodes
        cluster.start(extra=LONG_LOG)
        values = store(node, 140 * MIB // size, size)
        assert node.stop() == 0
        before = files()
        need = refusal(node, with_memory(raftnode, 128, tmp_path))
        refusal(node, raftnode, "--memory-limit", "128MiB")
        assert files() == before
        assert need < 280
        node.start(with_memory(raftnode, need, tmp_path))
        node.await_ready()
        node.kill()
        node.start(raftnode)
        expect(node, values)


def test_a_replay_that_outgrows_the_memory_is_refused(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="log", arguments=PATIENT, starts=False) as cluster:
        (node,) = cluster.nodes
        cluster.start(extra=LONG_LOG)
        values = store(node, 140, MIB)
        node.kill()
        need = refusal(node, with_memory(raftnode, 128, tmp_path))
        assert need < 280
        node.start(with_memory(raftnode, need, tmp_path))
        node.await_ready()
        assert not node.status().get("crashed_commands")
        node.kill()

        # The other advice works within the memory that was too little.
        choose_store(node, "database")
        node.start(with_memory(raftnode, 192, tmp_path))
        expect(node, values)


def test_data_that_barely_fits_is_not_refused(raftnode: Path, tmp_path: Path) -> None:
    with Cluster(raftnode, 1, store="log", arguments=PATIENT, starts=False) as cluster:
        (node,) = cluster.nodes
        cluster.start(extra=LONG_LOG)
        store(node, 800, MIB // 8)
        assert node.stop() == 0
        cluster.start(with_memory(raftnode, 1_024, tmp_path))
        used = kernel_figure(node, "VmData") // MIB
        node.kill()
        cluster.start(with_memory(raftnode, used + 12, tmp_path))


@pytest.mark.parametrize(("mebibytes", "fits"), [(200, False), (40, True)])
def test_only_a_database_that_fits_is_converted(raftnode: Path, tmp_path: Path, mebibytes: int, fits: bool) -> None:
    with Cluster(raftnode, 1, arguments=PATIENT) as cluster:
        (node,) = cluster.nodes
        values = store(node, mebibytes, MIB)
        assert node.stop() == 0
        choose_store(node, "log")
        if fits:
            node.start(with_memory(raftnode, 192, tmp_path))
        else:
            assert refusal(node, with_memory(raftnode, 192, tmp_path)) > mebibytes
            assert sum(node.file_sizes("data-*/*").values()) > mebibytes * MIB
            assert sum(node.file_sizes("snapshots/*").values()) < MIB
            choose_store(node, "database")
            node.start()
        expect(node, values)
        assert node.status()["store"] == ("log" if fits else "database")


def kernel_figure(node: Node, name: str) -> int:
    assert node.process
    return 1_024 * int(re.findall(rf"{name}:\s*(\d+)", Path(f"/proc/{node.process.pid}/status").read_text())[0])


WATCH = json.dumps({"type": "watch", "prefix": "k", "values": True}).encode() + b"\n"
# The request of each silent client, the number of those, and the commands that cause their output.
LISTENERS = {
    "subscribers": (b"SUBSCRIBE news\r\n", 1_400, [["PUBLISH", "news", bytes(20_000)]] * 20),
    "small subscribers": (b"SUBSCRIBE news\r\n", 3_000, [["PUBLISH", "news", bytes(5_000)]] * 24),
    "watches": (WATCH, 1_400, [["SET", "k", "v" * 300_000]]),
    "replies": (b"PING\r\n", 1_400, []),
}


@pytest.mark.parametrize("is_enforced", [False, True], ids=["--memory-limit", "ulimit"])
@pytest.mark.parametrize("kind", LISTENERS)
def test_unread_output_stays_within_the_limit(raftnode: Path, tmp_path: Path, kind: str, is_enforced: bool) -> None:
    request, count, commands = LISTENERS[kind]
    highest = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
    resource.setrlimit(resource.RLIMIT_NOFILE, (highest, highest))
    executable = with_memory(raftnode, 256, tmp_path) if is_enforced else raftnode
    path = str(tmp_path / "s")
    arguments = [*SMALL, *PATIENT, "--memory-limit", "256MiB", "--unixsocket", path]
    with Cluster(executable, 1, store="memory", arguments=arguments) as cluster, ExitStack() as stack:
        (node,) = cluster.nodes
        writer = stack.enter_context(node.redis(300))
        writer.insist("SET", "long", bytes(300_000))
        silent = [stack.enter_context(socket.socket(socket.AF_UNIX)) for _ in range(count)]
        for client in silent:
            client.connect(path)
            client.sendall(request)
            assert client.recv(4_096)
        if not commands:
            for client in silent:
                client.sendall(framed(["GET", "long"]))
        for command in commands:
            writer.insist(*command)
        eventually("clients are shed", lambda: figure(writer, "stats", "evicted_clients") > 0)
        assert writer.insist("GET", "long").text == bytes(300_000)
        assert kernel_figure(node, "VmHWM") <= 256 * MIB
        assert figure(writer, "stats", "evicted_clients") < count
