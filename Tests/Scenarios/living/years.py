"""Scenes in which the same work repeats, so that its costs must stay the same."""

import random
from collections.abc import Callable, Iterator
from contextlib import ExitStack

from harness.clients import Command
from harness.cluster import Cluster, eventually

from . import accounts
from .accounts import Trial

# What may vary between two rounds without any growth, such as the number of files that wait for a compaction.
LEEWAY = {"MiB of memory": 24, "threads": 4, "descriptors": 12, "files": 12, "MiB of files": 24}


def job_of_list(number: int) -> list[Command]:
    return [["RPUSH", "list", f"job {number}"], ["LPOP", "list"]]


def job_of_sorted_set(number: int) -> list[Command]:
    return [["ZADD", "zset", number, f"job {number}"], ["ZPOPMIN", "zset"]]


def job_of_stream(number: int) -> list[Command]:
    # A pipeline waits for a sync at each command that can block, so the worker takes many jobs at once.
    read: Command = ["XREADGROUP", "GROUP", "workers", "one", "COUNT", 100, "STREAMS", "stream", ">"]
    # The backlog has 2,000 jobs, and a thousand more are being worked on.
    done = f"{max(number - 3_000, 1)}-1"
    add: Command = ["XADD", "stream", f"{number}-1", "job", number]
    end: list[Command] = [["XACK", "stream", "workers", done], ["XDEL", "stream", done]]
    return [add, read, *end] if number % 100 == 0 else [add, *end]


def session(number: int) -> list[Command]:
    key = f"session:{random.Random(number).getrandbits(64):016x}"
    return [["HSET", key, "user", number, "cart", "x" * 100], ["PEXPIRE", key, 500]]


def jobs(kind: Callable[[int], list[Command]], numbers: range) -> Iterator[Command]:
    return (command for number in numbers for command in kind(number))


def queues(trial: Trial) -> None:
    """A million jobs each through a list, a sorted set and a stream, behind a backlog, and a million short sessions.

    A machine's speed varies over minutes, so one node does its last tenth in turns with another's second tenth."""
    tenth, backlog, turn = 100_000, 2_000, 2_000
    for kind in (job_of_list, job_of_sorted_set, job_of_stream, session):
        with ExitStack() as stack:
            nodes = [stack.enter_context(Cluster(trial.executable, 1)).nodes[0] for _ in range(2)]
            clients = [stack.enter_context(node.redis()) for node in nodes]
            starts = [backlog + 1 + done for done in (9 * tenth, tenth)]
            for client, start in zip(clients, starts, strict=True):
                client.insist("XGROUP", "CREATE", "stream", "workers", 0, "MKSTREAM")
                accounts.run_all(client, (kind(number)[0] for number in range(1, backlog + 1)))
                accounts.run_all(client, jobs(kind, range(backlog + 1, start)), depth=400)
            before = [accounts.processor_seconds(node) for node in nodes]
            for done in range(0, tenth, turn):
                for client, start in zip(clients, starts, strict=True):
                    accounts.run_all(client, jobs(kind, range(start + done, start + done + turn)), depth=400)
            last, second = (accounts.processor_seconds(node) - cost for node, cost in zip(nodes, before, strict=True))
            what = f"{kind.__name__.replace('_', ' ')}, {last:.1f} s of processor time in the last tenth, to the second"
            trial.at_most(what, last / second, 1.2)


def rounds(trial: Trial) -> None:
    """Sessions, queues, cleared namespaces and a member that is away, again and again. The leader never restarts."""
    with Cluster(trial.executable, 3, arguments=["--write-buffer-bytes", "2mb", "--cache-bytes", "32mb"]) as cluster:
        node = cluster.await_leader()
        absent = next(other for other in cluster.nodes if other is not node)
        samples = []
        trial.expect(absent.stop() == 0, "a member stores its state before the first write")
        for number in range(trial.scaled(36, 9)):
            absent.kill()
            with node.redis() as client:
                client.insist("SELECT", "small")
                accounts.run_all(client, (["SET", key, number] for key in range(2_000)))
                for kind in (job_of_list, job_of_sorted_set, session):
                    accounts.run_all(client, jobs(kind, range(number * 2_000, (number + 1) * 2_000)))
                client.insist("SELECT", "pages")
                accounts.fill(client, 8, f"page-{number}")
                client.insist("FLUSHDB")
            absent.start()
            absent.await_ready()
            samples.append(accounts.holdings(node))
        third = len(samples) // 3
        for name, leeway in LEEWAY.items():
            middle, last = (max(sample[name] for sample in part) for part in (samples[third:-third], samples[-third:]))
            trial.at_most(f"{name} in the last third", last, middle + leeway)
        with node.redis() as client:
            client.insist("SELECT", "small")
            eventually("the sessions have expired", lambda: client.insist("DBSIZE").text == b"2000")
        for member in cluster.nodes:
            member.await_ready()
        trial.at_most("bytes that a node counts wrongly", max(map(accounts.miscounted_bytes, cluster.nodes)), 0)
