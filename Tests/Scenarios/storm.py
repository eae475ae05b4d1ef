"""Makes all threads of real nodes work at once, for a sanitizer to watch.

Clients send slow commands, long reads, large values and pipelines to three nodes. Meanwhile, the nodes compare their
data, and a fourth one joins from a snapshot. It ends after a number of rounds, so a slow build does the same work.
"""

import argparse
import json
import threading
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.clients import Command, Refused
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.load import Load, Violation

ROUNDS = 6
FIELDS = 3_000
# A node under a sanitizer is slow.
OPTIONS = ["--election-timeout", "3", "--request-timeout", "60", "--verify-every", "2"]
# Small buffers make a database write and read its files.
STORES = {
    "memory": OPTIONS,
    "database": [*OPTIONS, "--flush-entries", "50", "--write-buffer-bytes", "1048576", "--cache-bytes", "1048576"],
}
# It takes long enough for the stand-in to take over the loop.
SLOW_SCRIPT = "for i = 1, 5000 do end return redis.call('incr', KEYS[1])"
# It recurses deep enough to continue on the stack of another thread.
DEEP_SCRIPT = "local function depth(n) return n == 0 and 0 or 1 + depth(n - 1) end return depth(500)"
LONG_SCRIPT = "return #redis.call('hkeys', KEYS[1])"


def expect(found: object, expected: object, what: str) -> None:
    if found != expected:
        raise Violation(f"{what}: {found!r:.200} instead of {expected!r:.200}")


def ask(node: Node, *commands: Command) -> list[bytes]:
    """Sends a pipeline on a new connection, and returns the texts of the replies."""
    with node.redis() as client:
        replies = client.pipeline(commands)
    if error := next((reply for reply in replies if reply.is_error), None):
        raise Refused(error.text)
    return [reply.text for reply in replies]


def slow_commands(node: Node, _: int) -> None:
    replies = ask(node, ["EVAL", SLOW_SCRIPT, 1, "slow"], ["EVAL", DEEP_SCRIPT, 0])
    expect(replies[1], b"500", "the depth")


def long_reads(node: Node, _: int) -> None:
    with node.redis() as client:
        expect(len(client.insist("HGETALL", "large").items), 2 * FIELDS, "the size of the hash")
        expect(int(client.insist("EVAL_RO", LONG_SCRIPT, 1, "large").text), FIELDS, "the number of fields")
        client.insist("KEYS", "*")


def writes_below_reads(node: Node, number: int) -> None:
    """Changes the pages that the long reads share with the writes."""
    ask(node, *(("HSET", "large", field, number) for field in range(number % 300, FIELDS, 300)))


def pipelines(node: Node, number: int) -> None:
    # A write that was refused in an earlier round may still run, so each round has its own keys.
    keys = [f"plain-{number}-{index}" for index in range(20)]
    replies = ask(node, *(("SET", key, number) for key in keys), *(("GET", key) for key in keys))
    expect(replies[len(keys) :], [b"%d" % number] * len(keys), "the values")


def large_values(node: Node, number: int) -> None:
    value = b"%08d" % number * 150_000
    expect(ask(node, ["SET", f"value-{number % 2}", value], ["GET", f"value-{number % 2}"])[1], value, "the value")


def waiting_clients(node: Node, number: int) -> None:
    with node.redis() as subscriber, node.json() as watcher:
        subscriber.insist("SUBSCRIBE", "news")
        watcher.insist({"type": "watch", "key": "watched"})
        ask(node, ["PUBLISH", "news", number], ["SET", "watched", number], ["BLPOP", "empty", "0.05"])
        expect(subscriber.read().items[0].text, b"message", "the kind of push")
        expect(json.loads(watcher.read_line()).get("key"), "watched", "the key of the event")


def flushes(node: Node, number: int) -> None:
    """Lets a background queue free keys."""
    ask(node, ["SELECT", 1], ["MSET", *range(number, number + 200)], ["FLUSHDB"], ["INFO"])
    node.status()


Activity = Callable[[Node, int], None]
ACTIVITIES: list[Activity] = [
    slow_commands, long_reads, writes_below_reads, pipelines, large_values, waiting_clients, flushes,
]  # fmt: skip


class Client(threading.Thread):
    """Repeats an activity with each node in turn. A round that a node refuses doesn't count."""

    def __init__(self, activity: Activity, nodes: list[Node], is_over: threading.Event) -> None:
        super().__init__(name=activity.__name__, daemon=True)
        self.activity, self.nodes, self.is_over = activity, nodes, is_over
        self.attempts = self.rounds = 0
        self.has_finished = False
        self.start()

    def run(self) -> None:
        while not self.is_over.wait(0.1):
            self.attempts += 1
            with suppress(OSError, Refused):
                self.activity(self.nodes[self.attempts % len(self.nodes)], self.attempts)
                self.rounds += 1
        self.has_finished = True


def await_rounds(cluster: Cluster, clients: list[Client], count: int) -> None:
    """Waits until each client has finished `count` more rounds."""

    def has_reached(client: Client, goal: int) -> bool:
        expect([node.address for node in cluster.nodes if not node.is_running], [], "the nodes that have ended")
        expect(client.is_alive(), True, f"the client for {client.name} runs")
        return client.rounds >= goal

    for client, goal in [(client, client.rounds + count) for client in clients]:
        eventually(f"{client.name} has {goal} rounds", lambda: has_reached(client, goal), 300)  # noqa: B023


def join(cluster: Cluster, store: str) -> None:
    """Adds a node, and waits until it has installed a snapshot."""
    first, (port,) = cluster.nodes[0], free_ports(1)
    arguments = ["--store", store, "--peers", first.address, *STORES[store]]
    newcomer = Node(first.executable, port, cluster.folder / "newcomer", arguments)
    cluster.nodes.append(newcomer)
    newcomer.start()
    eventually("the new node has a snapshot", lambda: "by a snapshot" in newcomer.log or not newcomer.is_running, 300)


def storm(executable: Path, store: str) -> str:
    with Cluster(executable, 3, store=store, arguments=STORES[store]) as cluster:
        founders = list(cluster.nodes)
        ask(cluster.await_leader(), ["HSET", "large", *(field // 2 for field in range(2 * FIELDS))])
        is_over = threading.Event()
        with Load(cluster) as load:
            clients = [Client(activity, founders, is_over) for activity in ACTIVITIES]
            await_rounds(cluster, clients, ROUNDS // 2)
            join(cluster, store)
            await_rounds(cluster, clients, ROUNDS // 2)
            is_over.set()
            for client in clients:
                client.join()
                expect(client.has_finished, True, f"the client for {client.name} has passed its checks")
        writes = load.check()
        for node in cluster.nodes:
            expect(node.stop(), 0, f"the exit status of {node.address}")
    return f"{sum(client.rounds for client in clients)} rounds and {writes} transactions"


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=Path)
    parser.add_argument("--store", nargs="+", choices=STORES, default=STORES)
    options = parser.parse_args()
    for store in options.store:
        start = time.monotonic()
        print(f"ok  {store}: {storm(options.executable, store)} in {time.monotonic() - start:.0f} s", flush=True)


if __name__ == "__main__":
    main()
