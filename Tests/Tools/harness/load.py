"""Clients that keep writing while nodes come and go, and the check that nothing acknowledged is lost."""

import itertools
import threading
from typing import Self

from .clients import Command, RedisClient
from .cluster import Cluster, Node, eventually
from .state import data_digest, is_converting


class Violation(Exception):
    """A cluster has broken a promise."""


def transaction(writer: int, number: int) -> list[Command]:
    """The commands of one write. SPOP and the script draw by the work charged, so other charges give other data."""
    return [
        ["RPUSH", f"written-{writer}", number],
        ["ZINCRBY", "scores", 1, number % 20],
        ["XADD", "events", "MAXLEN", 20, "*", "number", number],
        ["SET", f"text-{number % 20}", number, "EX", 86_400],
        ["EVAL", "return redis.call('hset', KEYS[1], math.random(20), ARGV[1])", 1, "hash", number],
        ["SADD", "set", number, -number],
        ["SPOP", "set"],
    ]


class Load:
    """One writer for each node. A writer whose node fails goes on to the next one, and repeats nothing."""

    def __init__(self, cluster: Cluster, first_number: int = 1) -> None:
        self.cluster = cluster
        self.first_number = first_number
        self.acknowledged: list[list[int]] = [[] for _ in cluster.nodes]
        self.is_over = threading.Event()
        self.threads = [threading.Thread(target=self.write, args=(n,), daemon=True) for n in range(len(cluster.nodes))]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        for thread in self.threads:
            thread.join()

    def transaction(self, writer: int, number: int) -> list[Command]:
        return transaction(writer, number)

    def stored(self, client: RedisClient, writer: int) -> list[int]:
        """Returns the numbers of a writer's transactions that have taken effect."""
        return [int(item.text) for item in client.insist("LRANGE", f"written-{writer}", 0, -1).items]

    def write(self, writer: int) -> None:
        nodes = self.cluster.nodes
        position = writer
        for number in itertools.count(self.first_number):
            if self.is_over.wait(0.02):
                return
            try:
                with nodes[position % len(nodes)].redis(seconds=15) as client:
                    replies = client.transaction(self.transaction(writer, number)).items
            except OSError:
                replies = ()
            if replies and not any(reply.is_error for reply in replies):
                self.acknowledged[writer].append(number)
                position = writer
            else:
                position += 1

    def await_writes(self, count: int = 3) -> None:
        """Waits until each writer has had `count` more writes acknowledged."""
        goals = [(numbers, len(numbers) + count) for numbers in self.acknowledged]
        eventually("writes are acknowledged", lambda: all(len(numbers) >= goal for numbers, goal in goals))

    def check(self) -> int:
        """Checks that every node has each acknowledged write once, and the same data. Returns their number."""
        for node in self.cluster.nodes:
            node.await_ready()
            self.check_writes(node)
        digests = {}
        for node in self.cluster.nodes:
            with node.json() as client:
                while is_converting(snapshot := client.snapshot()[1]):
                    node.await_quiet_log()
                digests[node.address] = data_digest(snapshot)
        if len(set(digests.values())) > 1:
            raise Violation(f"the replicas differ: {digests}")
        return sum(map(len, self.acknowledged))

    def check_writes(self, node: Node) -> None:
        with node.redis() as client:
            for writer, numbers in enumerate(self.acknowledged):
                stored = self.stored(client, writer)
                if lost := sorted(set(numbers) - set(stored)):
                    raise Violation(f"{node.address} lacks the acknowledged writes {lost} of writer {writer}")
                if len(set(stored)) < len(stored):
                    raise Violation(f"{node.address} has applied a write of writer {writer} twice")
