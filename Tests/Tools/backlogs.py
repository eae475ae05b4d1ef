"""Fills and clears a backlog with the bulk calls of job queues and caches, and checks the exact counts.

Each backlog writes through one follower. After each step, it counts at the other one, so all of the step is replicated.
"""

import asyncio
import json
import operator
import os
import subprocess
import threading
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from importlib import import_module
from pathlib import Path

from harness.clients import RedisClient, Word
from harness.cluster import Cluster

PROGRAMS = Path(__file__).resolve().parents[2] / "Tests/EndToEndTests/Programs"
COUNT = 50_000
# By default, redis-py sends a request again after five seconds. On a busy machine, that would add each job twice.
TIMEOUT_SECONDS = 120


class Backlog:
    """The node that a library uses, the one that counts, and the times of the steps so far."""

    def __init__(self, port: int, witness_port: int) -> None:
        self.port, self.witness_port = port, witness_port
        self.url = f"redis://127.0.0.1:{port}/0"
        self.times: list[str] = []

    @contextmanager
    def step(self, name: str) -> Iterator[None]:
        began = time.monotonic()
        try:
            yield
        except Exception as error:
            raise RuntimeError(f"{name}, after {self.times}: {error}") from error
        self.times.append(f"{name} {time.monotonic() - began:.1f} s")

    def check(self, what: str, found: object, expected: object) -> None:
        assert found == expected, f"{what}: {found!r:.200} instead of {expected!r:.200}, after {self.times}"

    def check_count(self, expected: int, *words: Word) -> None:
        """Checks a reply that is a number, or the length of one that is a list."""
        with RedisClient(self.witness_port) as witness:
            reply = witness.insist(*words)
        self.check(repr(words), int(reply.text) if reply.text else len(reply.items), expected)


def bullmq(backlog: Backlog) -> None:
    async def work() -> None:
        connection = {"host": "127.0.0.1", "port": backlog.port, "socket_timeout": TIMEOUT_SECONDS}
        queue = import_module("bullmq").Queue("q", {"connection": connection})

        async def fill(name: str, **options: int) -> None:
            # A call is one transaction that runs a long script for each job. All of them at once exceed work-limit.
            bulk = [{"name": "n", "data": {"n": number}, "opts": options} for number in range(COUNT // 5)]
            with backlog.step(f"5 {name}"):
                ids = {job.id for _ in range(5) for job in await queue.addBulk(bulk)}
            backlog.check("distinct ids", len(ids), COUNT)
            backlog.check_count(COUNT, "KEYS", "bull:q:[0-9]*")

        await fill("addBulk")
        backlog.check_count(COUNT, "LLEN", "bull:q:wait")
        with backlog.step("drain"):
            await queue.drain()
        backlog.check_count(0, "LLEN", "bull:q:wait")
        backlog.check_count(0, "KEYS", "bull:q:[0-9]*")

        await fill("addBulk with priority", priority=5)
        backlog.check_count(COUNT, "ZCARD", "bull:q:prioritized")
        with backlog.step("clean"):
            backlog.check("cleaned jobs", len(set(await queue.clean(0, 0, "prioritized"))), COUNT)
        backlog.check_count(0, "ZCARD", "bull:q:prioritized")
        backlog.check_count(0, "KEYS", "bull:q:[0-9]*")

        await fill("addBulk with delay", delay=3_600_000)
        backlog.check_count(COUNT, "ZCARD", "bull:q:delayed")
        with backlog.step("obliterate"):
            await queue.obliterate()
        backlog.check_count(0, "DBSIZE")
        await queue.close()

    asyncio.run(work())


def rq(backlog: Backlog) -> None:
    library = import_module("rq")
    connection = import_module("redis").Redis(port=backlog.port, socket_timeout=TIMEOUT_SECONDS)
    queue = library.Queue("q", connection=connection)
    with backlog.step("enqueue_many"):
        jobs = queue.enqueue_many([queue.prepare_data(operator.neg, [number]) for number in range(COUNT)])
    backlog.check_count(COUNT, "KEYS", "rq:job:*")
    backlog.check("the queue", queue.job_ids, [job.id for job in jobs])
    library.SimpleWorker([queue], connection=connection).work(burst=True, max_jobs=10, logging_level="ERROR")
    backlog.check("results", [job.return_value(refresh=True) for job in jobs[:10]], [-n for n in range(10)])
    with backlog.step("empty"):
        backlog.check("removed jobs", queue.empty(), COUNT - 10)
    backlog.check_count(0, "LLEN", queue.key)
    backlog.check_count(10, "KEYS", "rq:job:*")


def sidekiq(backlog: Backlog) -> None:
    def call(name: str) -> object:
        command: list[str | Path] = ["ruby", PROGRAMS / "backlog.rb", name, str(COUNT)]
        with backlog.step(name):
            return json.loads(subprocess.check_output(command, env={**os.environ, "REDIS_URL": backlog.url}))

    backlog.check("distinct ids", call("push_bulk"), [COUNT, COUNT])
    backlog.check_count(COUNT, "LLEN", "queue:default")
    backlog.check_count(COUNT, "ZCARD", "schedule")
    backlog.check("distinct jobs", call("each"), [COUNT, COUNT])
    backlog.check("sizes", call("clear"), [0, 0])
    backlog.check_count(0, "DBSIZE")


def celery(backlog: Backlog) -> None:
    """The client subscribes to the result of each task as it sends it, and reads nothing until it has sent all."""
    library = import_module("celery")
    application = library.Celery("backlog", broker=backlog.url, backend=backlog.url)
    with backlog.step("group"):
        results = library.group([application.signature("negate", [number]) for number in range(COUNT)]).apply_async()
    try:
        backlog.check_count(COUNT, "LLEN", "celery")
        worker = library.Celery("worker", backend=f"redis://127.0.0.1:{backlog.witness_port}/0", set_as_current=False)
        # The result comes while the client waits, so it needs the last of its subscriptions.
        threading.Timer(1, worker.backend.mark_as_done, [results[-1].id, 1 - COUNT]).start()
        with backlog.step("get"):
            backlog.check("the last result", results[-1].get(timeout=TIMEOUT_SECONDS), 1 - COUNT)
        with backlog.step("purge"):
            backlog.check("purged tasks", application.control.purge(), COUNT)
        backlog.check_count(0, "LLEN", "celery")
    finally:
        # Otherwise, each result would unsubscribe when it's freed, and wait for nodes that are gone.
        for result in results:
            result.backend = None


def django(backlog: Backlog) -> None:
    options = {"OPTIONS": {"SOCKET_TIMEOUT": TIMEOUT_SECONDS}}
    cache = import_module("django_redis.cache").RedisCache(backlog.url, options)
    pages = {f"page:{number}": {"number": number} for number in range(COUNT)}
    users = {f"user:{number}": number for number in range(COUNT)}
    with backlog.step("set_many"):
        cache.set_many(pages, timeout=3_600)
    cache.set_many(users, timeout=None)
    backlog.check_count(2 * COUNT, "DBSIZE")
    with backlog.step("get_many"):
        backlog.check("values", cache.get_many(pages), pages)
    with backlog.step("keys"):
        backlog.check("keys", sorted(cache.keys("user:*")), sorted(users))
    with backlog.step("delete_pattern"):
        backlog.check("deleted keys", cache.delete_pattern("page:*"), COUNT)
    backlog.check_count(COUNT, "DBSIZE")
    with backlog.step("delete_many"):
        backlog.check("deleted keys", cache.delete_many(users), COUNT)
    backlog.check_count(0, "DBSIZE")
    cache.set_many(pages, timeout=3_600)
    backlog.check_count(COUNT, "DBSIZE")
    with backlog.step("clear"):
        cache.clear()
    backlog.check_count(0, "DBSIZE")


LIBRARIES = {f"backlog_{each.__name__}": each for each in (bullmq, rq, sidekiq, celery, django)}


def run(library: Callable[[Backlog], None], raftnode: str, store: str) -> str:
    """Returns the times of the steps, or raises an error if a count is wrong."""
    with Cluster(raftnode, store=store, is_steady=False) as cluster:
        leader = cluster.await_leader()
        term = leader.status()["term"]
        backlog = Backlog(*(node.port for node in cluster.nodes if node is not leader))
        library(backlog)
        return f"({', '.join(backlog.times)}; {leader.status()['term'] - term} elections)"
