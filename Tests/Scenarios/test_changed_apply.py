"""A developer fixes `apply`, and deploys the new build. The orders of customers must not change silently."""

import os
import queue
import re
import subprocess
import threading
from collections.abc import Callable, Iterator
from pathlib import Path

import pytest
from harness.cluster import eventually, free_ports

PROGRAMS = Path(__file__).parents[2] / ".build/debug"
OLD, NEW = "RaftShopWithBug", "RaftShopWithFix"
KINDS = ("typed", "plain", "file")
DIFFERENCE = "would change acknowledged history"


class Replica:
    """The processes of one member, one after the other."""

    def __init__(self, kind: str, store: str, address: str, peers: list[str]) -> None:
        self.kind, self.store, self.address, self.peers = kind, store, address, peers
        self.process: subprocess.Popen[str] | None = None
        self.lines: list[str] = []
        self.replies: queue.Queue[str] = queue.Queue()
        self.reader = threading.Thread()

    def start(self, build: str, accepted: str = "-", **variables: str) -> None:
        command = [str(PROGRAMS / build), self.kind, self.store, accepted, self.address, *self.peers]
        pipe = subprocess.PIPE
        environment = {**os.environ, "SWIFT_BACKTRACE": "enable=no", **variables}
        self.process = subprocess.Popen(
            command, stdin=pipe, stdout=pipe, stderr=subprocess.STDOUT, text=True, env=environment
        )
        self.lines, self.replies = [], queue.Queue()
        self.reader = threading.Thread(target=self.read, args=[self.process.stdout], daemon=True)
        self.reader.start()

    def read(self, output: Iterator[str]) -> None:
        for line in output:
            self.lines.append(line)
            if line.startswith("reply: "):
                self.replies.put(line.removeprefix("reply: ").strip())

    @property
    def log(self) -> str:
        return "".join(self.lines)

    def serves(self) -> bool:
        """Waits until the replica is ready, or has ended."""
        eventually("the replica is ready or ends", lambda: "ready\n" in self.lines or not self.reader.is_alive())
        return "ready\n" in self.lines

    def ask(self, request: str) -> str:
        assert self.serves(), self.log
        assert self.process and self.process.stdin
        print(request, file=self.process.stdin, flush=True)
        return self.replies.get(timeout=60)

    def stop(self) -> None:
        assert self.process and self.process.stdin
        self.process.stdin.close()
        assert self.process.wait(60) == 0, self.log
        self.reader.join()

    def kill(self) -> None:
        if self.process:
            self.process.kill()
            self.process.wait()
            self.reader.join()


Shop = Callable[..., list[Replica]]


@pytest.fixture
def shop(tmp_path: Path) -> Iterator[Shop]:
    """Starts a cluster of the old build."""
    replicas: list[Replica] = []

    def start(kind: str, count: int, in_memory: bool = False) -> list[Replica]:
        peers = [f"127.0.0.1:{port}" for port in free_ports(count)]
        for number, address in enumerate(peers):
            replicas.append(Replica(kind, "memory" if in_memory else str(tmp_path / str(number)), address, peers))
            replicas[-1].start(OLD)
        return replicas

    yield start
    for replica in replicas:
        replica.kill()


def hit_the_bug(replicas: list[Replica], with_keys: bool = True) -> None:
    """Ada can't order the whole stock, so Bob gets order 1. The new build would give it to Ada."""
    assert replicas[0].ask("ada 10" + " a" * with_keys) == "0"
    assert replicas[0].ask("bob 1" + " b" * with_keys) == "1"
    assert [replica.ask("orders") for replica in replicas] == ["bob"] * len(replicas)


@pytest.mark.parametrize(("kind", "in_memory"), [*((kind, False) for kind in KINDS), ("typed", True)])
def test_clean_restarts_keep_the_history(shop: Shop, kind: str, in_memory: bool) -> None:
    replicas = shop(kind, 3, in_memory)
    hit_the_bug(replicas)
    for replica in replicas:
        replica.stop()
        replica.start(NEW)
        assert [replica.ask(request) for request in ("orders", "ada 10 a", "bob 1 b")] == ["bob", "0", "1"]
        if in_memory:
            await_vote(replica)
    assert replicas[0].ask("eve 9") == "2"


def await_vote(replica: Replica) -> None:
    """Waits until a replica that has started empty is a voter again."""
    last = r"the voters are [^;\n]*\n(?!.*the voters are)"
    eventually("the replica votes", lambda: re.search(last, replica.log, re.S))


@pytest.mark.parametrize(("kind", "with_keys"), [*((kind, False) for kind in KINDS), ("typed", True)])
def test_after_a_crash_the_new_build_stops_and_the_old_one_goes_on(shop: Shop, kind: str, with_keys: bool) -> None:
    [replica] = shop(kind, 1)
    hit_the_bug([replica], with_keys)
    replica.kill()
    for _ in range(3):
        replica.start(NEW)
        assert not replica.serves()
        assert DIFFERENCE in replica.log and "the old build" in replica.log and "a peer's state" in replica.log
        assert "recover --before" not in replica.log
    replica.start(OLD)
    assert replica.ask("orders") == "bob"
    replica.stop()
    replica.start(NEW)
    assert replica.ask("orders") == "bob"


def test_the_last_reply_before_a_crash_counts(shop: Shop) -> None:
    [replica] = shop("typed", 1)
    assert replica.ask("ada 10") == "0"
    replica.kill()
    replica.start(NEW)
    assert not replica.serves() and DIFFERENCE in replica.log


def test_a_stopped_replica_takes_the_state_of_a_peer(shop: Shop, tmp_path: Path) -> None:
    replicas = shop("plain", 3)
    hit_the_bug(replicas)
    last = replicas[2]
    last.kill()
    last.start(NEW)
    assert not last.serves() and DIFFERENCE in last.log
    last.store, replace = str(tmp_path / "empty"), f"replace {last.address}"
    last.start(NEW)
    eventually("it is admitted", lambda: [peer.ask(replace) for peer in replicas[:2]] and "ready\n" in last.lines)
    assert last.ask("orders") == "bob"


def test_the_fix_of_a_trap_serves_although_its_errors_have_moved(shop: Shop) -> None:
    replicas = shop("typed", 3)
    assert [replicas[0].ask(order) for order in ("ada 11", "bob 1")] == ["0", "1"]
    assert [replica.ask("orders") for replica in replicas] == ["bob"] * 3
    assert replicas[0].process
    print("eve 0", file=replicas[0].process.stdin, flush=True)
    eventually("a replica traps", lambda: any("an order has an item" in replica.log for replica in replicas))
    for replica in replicas:
        replica.kill()
    for replica in replicas:
        replica.start(NEW)
    assert [replica.ask("orders") for replica in replicas] == ["bob"] * 3
    assert replicas[0].ask("eve 0") == "0"


@pytest.mark.parametrize("kind", KINDS)
def test_the_variable_in_the_error_keeps_the_cluster_and_its_entries(shop: Shop, kind: str) -> None:
    replicas = shop(kind, 3)
    hit_the_bug(replicas)
    for replica in replicas:
        replica.kill()
    for replica in replicas:
        replica.start(NEW)
        assert not replica.serves()
    [(name, code)] = {found for replica in replicas for found in re.findall(r"variable (\w+)=(\w+)", replica.log)}
    for replica in replicas:
        replica.start(NEW, **{name: code})
    assert [replica.ask("orders") for replica in replicas] == ["ada"] * 3
    assert all("restarted as a member of cluster" in replica.log for replica in replicas)
    replicas[0].kill()
    replicas[0].start(NEW)
    assert replicas[0].ask("orders") == "ada"


@pytest.mark.parametrize("kind", ["typed", "file"])
def test_accepting_makes_one_state_everyones(shop: Shop, kind: str) -> None:
    first, second, third = replicas = shop(kind, 3)
    hit_the_bug(replicas)
    for replica in replicas:
        replica.kill()
    first.start(NEW)
    assert not first.serves()
    [code] = set(re.findall(r'acceptedReplay to "(\w+)"', first.log))
    # All replicas share one configuration, but the code is for one.
    for replica in (first, second):
        replica.start(NEW, code)
    assert not second.serves() and DIFFERENCE in second.log
    assert first.ask("orders") == "ada"
    for replica in (second, third):
        replica.store += "-empty"
        replica.start(NEW, code)
        assert replica.ask("orders") == "ada"
    first.stop()
    first.start(NEW, code)
    assert first.ask("orders") == "ada"
    assert re.search(r"restarted as a member of cluster \w+ of \S+, \S+, \S+:", first.log)


@pytest.mark.parametrize("kind", KINDS)
def test_replies_in_another_order_or_with_another_field_stop_nothing(shop: Shop, kind: str) -> None:
    [replica] = shop(kind, 1)
    customers: list[str] = []
    for build in (NEW, OLD, NEW):
        customers += [f"{build}{len(customers)}", f"keyed{len(customers)}"]
        replica.ask(f"{customers[-2]} 1")
        replica.ask(f"{customers[-1]} 1 {customers[-1]}")
        replica.kill()
        replica.start(build)
        assert replica.ask("orders").split() == customers
        assert "notice:" not in replica.log


def test_the_same_build_only_warns_of_a_reply_with_data_of_its_process(shop: Shop) -> None:
    [replica] = shop("typed", 1)
    assert [replica.ask("process 1") for _ in range(3)] == ["1", "2", "3"]
    replica.kill()
    replica.start(OLD)
    assert replica.ask("orders") == "process process process"
    replica.stop()
    assert replica.log.count("notice: the same build") == 1
