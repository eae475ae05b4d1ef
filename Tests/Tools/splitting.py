"""Celery works through a queue, and sessions are renewed, while the queue splits off from much other data."""

import os
import subprocess
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from threading import Event, Thread
from typing import Any

import redis
from harness.cluster import Node, eventually
from harness.sites import TwoSites
from redis.backoff import NoBackoff
from redis.retry import Retry
from switching import JobQueue, Writer, await_progress

QUEUE, SESSIONS, OTHER = 2, 1, 3
VALUE_BYTES, BATCH, SESSION_COUNT = 10_000, 100, 200


@dataclass
class SplitResult:
    queue_pause_seconds: float
    # The start and the duration of each renewal, and the start and the end of the split, in seconds.
    renewals: list[tuple[float, float]]
    period: tuple[float, float]
    # The largest directory of each site before the split and after it.
    disk_bytes: dict[str, tuple[int, int]]


def master(nodes: list[Node], database: int) -> Any:
    options = {"socket_timeout": 5, "retry": Retry(NoBackoff(), 0)}
    sentinel: Any = redis.Sentinel
    addresses = [("127.0.0.1", node.port) for node in nodes]
    return sentinel(addresses, sentinel_kwargs=options, **options).master_for("mymaster", db=database)


class Sessions(Thread):
    """Renews sessions in turn. One that isn't there any more is lost."""

    def __init__(self, client: Any) -> None:
        super().__init__(daemon=True)
        self.client, self.ending = client, Event()
        self.renewals: list[tuple[float, float]] = []
        self.lost: set[int] = set()
        for number in range(SESSION_COUNT):
            client.set(f"session:{number}", "x" * 200, ex=600)

    def run(self) -> None:
        while not self.ending.wait(0.002):
            number, start = len(self.renewals) % SESSION_COUNT, time.monotonic()
            try:
                if not self.client.expire(f"session:{number}", 600):
                    self.lost.add(number)
            except redis.RedisError:
                continue
            self.renewals.append((start, time.monotonic() - start))

    def end(self) -> None:
        self.ending.set()
        self.join()


def fill(node: Node, database: int, megabytes: int) -> None:
    with node.redis() as client:
        client.insist("SELECT", database)
        for first in range(0, megabytes * 1_000_000 // VALUE_BYTES, BATCH):
            pairs = ((f"key:{key}", os.urandom(VALUE_BYTES)) for key in range(first, first + BATCH))
            client.insist("MSET", *(word for pair in pairs for word in pair))


def disk_bytes(nodes: list[Node]) -> int:
    return max(sum(node.file_sizes().values()) for node in nodes)


def serves_celery(node: Node) -> bool:
    with node.redis() as client:
        return b"cmdstat_brpop" in client.insist("INFO", "commandstats").text


def kill_a_leader_halfway(sites: TwoSites, site: str) -> None:
    """Kills the old leader once it has frozen the queue, or the new one once it is elected, and starts it again."""

    def halfway() -> Node | None:
        statuses = ((node, node.status()) for node in sites.sites[site])
        return next((node for node, each in statuses if each["role"] == "leader" and "split" in each), None)

    victim = eventually("the split is halfway", halfway)
    # As with Redis, Celery loses a job if its own node dies between the pop and the record of that job.
    if serves_celery(victim):
        victim = next(node for node in sites.sites[site] if node is not victim)
        eventually("another node leads", lambda: sites.operate("transfer", victim.address, at=victim).returncode == 0)
    victim.kill()
    victim.start()


def split_under_load(
    executable: Path | str, other_megabytes: int, queue_megabytes: int = 0, *, victim: str = "", lead_seconds: float = 0
) -> SplitResult:
    """Fails if a job, a write or a session is lost, or if a cluster keeps the other's data on its disks."""
    with ExitStack() as stack:
        sites = stack.enter_context(TwoSites(executable, 0, standby_options=["--announce-own-site"]))
        main, west = sites.sites["main"], sites.sites["west"]
        fill(sites.leader, OTHER, other_megabytes)
        fill(sites.leader, QUEUE, queue_megabytes)
        sites.await_standby(seconds=600)
        queue = JobQueue("celery", QUEUE, sites, west)
        stack.callback(queue.end)
        writer, sessions = Writer("numbers", master(west, QUEUE)), Sessions(master(main, SESSIONS))
        for client in (writer, sessions):
            client.start()
            stack.callback(client.end)
        counts: list[Callable[[], int]] = [writer.acknowledged.__len__, sessions.renewals.__len__]
        counts.append(queue.progress)
        await_progress(counts, 5)
        time.sleep(lead_seconds)

        before = {name: disk_bytes(nodes) for name, nodes in sites.sites.items()}
        addresses = ",".join(node.address for node in main)
        words = [str(executable), "site", "split", "west", "--namespace", str(QUEUE), "--ip", addresses]
        began = time.monotonic()
        with subprocess.Popen(words, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True) as command:
            if victim:
                kill_a_leader_halfway(sites, victim)
            output = command.communicate()[0]
        assert command.returncode == 0, output
        ended = time.monotonic()
        await_progress(counts, 5)

        for client in (writer, sessions):
            client.end()
        assert not writer.lost() and not sessions.lost, "writes or sessions are lost"
        assert sessions.client.dbsize() == SESSION_COUNT
        queue.finish()
        await_shrinking(main, before["main"], queue_megabytes)
        await_shrinking(west, before["west"], other_megabytes)
        for nodes in (main, west):
            sites.insist("verify", at=nodes[0])
        sizes = {name: (before[name], disk_bytes(nodes)) for name, nodes in sites.sites.items()}
        return SplitResult(writer.longest_pause(since=began), sessions.renewals, (began, ended), sizes)


def await_shrinking(nodes: list[Node], former_bytes: int, lost_megabytes: int) -> None:
    """The log may have grown meanwhile, so nine tenths of the lost data count as all of it."""
    if lost_megabytes:
        eventually("the disks shrink", lambda: disk_bytes(nodes) < former_bytes - 900_000 * lost_megabytes, 300)
