"""Examples/DurableDriver, the program of RaftCore's guide, as real processes that are killed at any moment."""

import random
import re
import signal
import socket
import subprocess
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

import pytest
from harness.cluster import eventually, free_ports

PROGRAM = Path(__file__).resolve().parents[2] / ".build/debug/RaftDurableDriver"


def request(port: int, text: str, seconds: float = 3) -> socket.socket:
    client = socket.socket(type=socket.SOCK_DGRAM)
    client.settimeout(seconds)
    client.connect(("127.0.0.1", port))
    client.send(text.encode())
    return client


def ask(port: int, text: str, seconds: float = 3) -> str:
    try:
        with request(port, text, seconds) as client:
            return client.recv(4_096).decode().strip()
    except ConnectionRefusedError:
        return "retry later"
    except TimeoutError:
        return "unknown"


class Nodes:
    def __init__(self, directory: Path) -> None:
        self.directory, self.ports = directory, free_ports(3)
        self.processes: dict[int, subprocess.Popen[bytes]] = {}
        subprocess.run([PROGRAM, "bootstrap", *map(str, self.ports)], cwd=directory, check=True)

    def start(self, *ports: int) -> None:
        for port in ports:
            with (self.directory / f"{port}.txt").open("ab") as errors:
                command = [str(PROGRAM), "run", f"node-{port}"]
                self.processes[port] = subprocess.Popen(command, cwd=self.directory, stderr=errors)

    def kill(self, *ports: int) -> None:
        for port in ports:
            self.processes[port].kill()
        for port in ports:
            assert self.processes.pop(port).wait() == -signal.SIGKILL, self.errors(port)

    def errors(self, port: int) -> str:
        return (self.directory / f"{port}.txt").read_text()

    def log(self, port: int) -> Path:
        return self.directory / f"node-{port}/log"

    def refusal(self, *words: str) -> str:
        done = subprocess.run([PROGRAM, *words], cwd=self.directory, capture_output=True, text=True, timeout=60)
        assert done.returncode == 1
        return done.stderr

    def get(self, port: int, key: str) -> int:
        return int(eventually(f"{port} reads", lambda: re.fullmatch(r"ok (\d+)", ask(port, f"get {key}")))[1])

    def increment(self, key: str) -> tuple[int, int]:
        """Returns the leader's port and the new value. A retry may count twice."""

        def attempt() -> tuple[int, int] | None:
            replies = ((port, ask(port, f"incr {key}")) for port in self.processes)
            return next(((port, int(reply[3:])) for port, reply in replies if reply.startswith("ok ")), None)

        return eventually("a leader increments", attempt)


@pytest.fixture
def nodes(tmp_path: Path) -> Iterator[Nodes]:
    nodes = Nodes(tmp_path)
    nodes.start(*nodes.ports)
    yield nodes
    nodes.kill(*nodes.processes)


def test_no_acknowledged_increment_is_lost_or_repeated(nodes: Nodes) -> None:
    keys = ["a", "b", "c", "d"]
    done, counts = Event(), dict.fromkeys(keys, 0)

    def work(key: str) -> tuple[int, int]:
        """Checks each reply, and returns the lowest and the highest value that the counter may have."""
        draw, low, acknowledged, unknown = random.Random(key), 0, 0, 0
        while not done.is_set():
            verb = draw.choice(["incr", "incr", "get"])
            reply = ask(draw.choice(nodes.ports), f"{verb} {key}", 0.5)
            unknown += verb == "incr" and reply == "unknown"
            if not reply.startswith("ok "):
                done.wait(0.001)
                continue
            acknowledged += verb == "incr"
            assert low + (verb == "incr") <= int(reply[3:]) <= acknowledged + unknown
            low, counts[key] = int(reply[3:]), acknowledged
        return low, acknowledged + unknown

    draw = random.Random(1)
    with ThreadPoolExecutor(len(keys)) as pool:
        workers = [pool.submit(work, key) for key in keys]

        def await_progress() -> None:
            goal = sum(counts.values()) + draw.randrange(20, 80)
            eventually("writes succeed", lambda: sum(counts.values()) >= goal or any(each.done() for each in workers))

        try:
            for count in [1, 2, 3] * 4:
                await_progress()
                victims = draw.sample(nodes.ports, count)
                nodes.kill(*victims)
                if count == 1:
                    await_progress()
                nodes.start(*victims)
        finally:
            done.set()
    for key, worker in zip(keys, workers, strict=True):
        low, high = worker.result()
        assert all(0 < low <= nodes.get(port, key) <= high for port in nodes.ports)


def test_a_node_that_was_away_installs_a_snapshot_and_restarts_from_it(nodes: Nodes) -> None:
    first, second, away = nodes.ports
    nodes.kill(away)
    values = {key: nodes.increment(key)[1] for key in (f"{number:0200}" for number in range(220))}
    nodes.start(away)
    size = eventually("it installs a snapshot", lambda: re.search(r"snapshot of (\d+) bytes", nodes.errors(away)))[1]
    assert int(size) > 5 * 4_096
    nodes.kill(second)
    nodes.increment("last")
    nodes.kill(first, away)
    # Only the node that was away has the last entry, so it must lead.
    nodes.start(second, away)
    assert nodes.increment("last")[0] == away
    assert {key: nodes.get(away, key) for key in values} == values


def test_an_overwritten_proposal_is_not_acknowledged_or_replayed(nodes: Nodes) -> None:
    def strand() -> tuple[int, list[int], socket.socket] | None:
        leader, _ = nodes.increment("kept")
        others = [port for port in nodes.ports if port != leader]
        nodes.kill(*others)
        client = request(leader, "incr stranded", 30)
        # The node handles its requests in order, and it may have lost its leadership before them.
        eventually("it has handled the request", lambda: ask(leader, "get " + "x" * 1_001).startswith("error"))
        if b"stranded" in nodes.log(leader).read_bytes():
            return leader, others, client
        client.close()
        nodes.start(*others)
        return None

    leader, others, client = eventually("a leader appends an entry alone", strand)
    suspended = nodes.processes.pop(leader)
    suspended.send_signal(signal.SIGSTOP)
    try:
        nodes.start(*others)
        _, value = nodes.increment("kept")
    finally:
        nodes.processes[leader] = suspended
        suspended.send_signal(signal.SIGCONT)
    with client:
        assert re.match(b"retry later: the entry was overwritten|unknown", client.recv(4_096))
    for _ in range(2):
        assert nodes.get(leader, "kept") >= value and nodes.get(leader, "stranded") == 0
        nodes.kill(leader)
        nodes.start(leader)


def test_an_incomplete_record_is_dropped_and_a_damaged_one_stops_the_node(nodes: Nodes) -> None:
    _, value = nodes.increment("key")
    port = nodes.ports[0]
    assert "another process" in nodes.refusal("run", f"node-{port}")
    assert "File exists" in nodes.refusal("bootstrap", str(port))
    for length in 5, 15:
        nodes.kill(*nodes.ports)
        for log in map(nodes.log, nodes.ports):
            log.write_bytes(log.read_bytes() + log.read_bytes()[:length])
        nodes.start(*nodes.ports)
        previous, (_, value) = value, nodes.increment("key")
        assert value > previous
    nodes.kill(port)
    damaged = bytearray(nodes.log(port).read_bytes())
    damaged[60] ^= 1
    nodes.log(port).write_bytes(damaged)
    assert "record is damaged" in nodes.refusal("run", f"node-{port}")
    assert nodes.log(port).read_bytes() == damaged
    nodes.log(port).unlink()
    assert "No such file" in nodes.refusal("run", f"node-{port}")
