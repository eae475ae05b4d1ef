"""Real clients work through the loss of the active site, a failover, the return of that site, and a switch back."""

import json
import time
from collections.abc import Callable
from contextlib import ExitStack
from dataclasses import dataclass
from pathlib import Path
from typing import Any

import redis
from harness.cluster import Node, eventually
from harness.sites import TwoSites
from redis.backoff import NoBackoff
from redis.retry import Retry
from switching import JobQueue, Writer, await_progress


@dataclass
class FailoverResult:
    # The seconds from the start of the command to its end, and to the next write of a client with Sentinel settings.
    command_seconds: float
    pause_seconds: float
    lost_writes: int


def sentinel_writer(key: str, nodes: list[Node]) -> Writer:
    options = {"socket_timeout": 1, "retry": Retry(NoBackoff(), 0)}
    sentinel: Any = redis.Sentinel
    addresses = [("127.0.0.1", node.port) for node in nodes]
    return Writer(key, sentinel(addresses, sentinel_kwargs=options, **options).master_for("mymaster"))


def reported_members(report: Path, key: str) -> set[int]:
    """The numbers that the writes in a report of `raftnode site rejoin` add to a set."""
    lines = report.read_text().splitlines() if report.exists() else []
    calls = [call for line in lines for command in json.loads(line)["commands"] for call in command.get("calls", [])]
    return {int(call["words"][2]) for call in calls if [word.lower() for word in call["words"][:2]] == ["sadd", key]}


def lose_and_regain(sites: TwoSites, *, is_partition: bool) -> FailoverResult:
    """Fails if a write is lost without being reported, or if the sites don't become one sound cluster again."""
    main, west = sites.sites["main"], sites.sites["west"]
    with ExitStack() as stack:
        # The busy worker may have a write in doubt when its node is fenced, and would then exit.
        sites.insist("config", "set", "outage-replies", "loading")
        queue = JobQueue("celery", 1, sites)
        stack.callback(queue.end)
        client = sentinel_writer("numbers", sites.nodes)
        client.start()
        stack.callback(client.end)
        counts: list[Callable[[], int]] = [client.acknowledged.__len__, queue.progress]
        await_progress(counts, 5)

        sites.link.is_cut = True
        # If Celery's pop is the last of its writes to reach the standby, its record must be among the lost ones.
        await_progress(counts, 5)
        for node in [] if is_partition else main:
            node.kill()
        began = time.monotonic()
        sites.insist("site", "failover", "west", "--yes", at=west[1])
        ended = time.monotonic()
        # After a partition, the clients go on at the old site, until that is fenced.
        await_progress(counts, 5)
        resumed = min(moment for moment in list(client.acknowledged.values()) if moment > ended)
        sites.insist("put", "written-at", "west", at=west[0])

        sites.link.is_cut = False
        for node in [] if is_partition else main:
            node.start()
        eventually("the old site is fenced", lambda: all(is_fenced(node) for node in main))
        await_progress(counts, 5)
        report = sites.cluster.folder / "lost.jsonl"
        sites.insist("site", "rejoin", "main", "--report", str(report), at=west[0])
        sites.await_standby()
        sites.switch("main")
        await_progress(counts, 5)
        client.end()
        lost = client.lost()
        assert lost, "no write was lost, so the report proves nothing"
        assert lost <= reported_members(report, client.key), "the report lacks lost writes"
        sites.insist("get", "written-at")
        sites.insist("verify")
        queue.finish(lost_count=int(has_lost_record_of_job(report, queue.database)))
        return FailoverResult(ended - began, resumed - began, len(lost))


def has_lost_record_of_job(report: Path, database: int) -> bool:
    """Whether the lost writes begin between Celery's pop of a job and its record in `unacked`. That job is gone."""
    entries = [json.loads(line) for line in report.read_text().splitlines()]
    calls = [call for entry in entries for command in entry.get("commands", []) for call in command.get("calls", [])]
    names = [call["words"][:2] for call in calls if call.get("namespace") == str(database)]
    steps = [name for name in names if name in (["BRPOP", "celery"], ["HSET", "unacked"])]
    return steps[:1] == [["HSET", "unacked"]]


def is_fenced(node: Node) -> bool:
    return bool(node.status().get("fork", {}).get("state") == "fenced")
