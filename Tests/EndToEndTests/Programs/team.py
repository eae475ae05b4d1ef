"""The programs of one team, which find the leader as Sentinel clients: team.py celery|rq|bullmq|client

The first three are workers. The client runs the calls on its standard input, and prints each result as JSON.
TEAM has the name of the user, PASSWORD its password, and PORTS the ports of all nodes, separated by commas.
Apart from the login, nothing here differs between teams.
"""

import asyncio
import json
import os
import sys
import time
from collections.abc import Callable
from importlib import import_module
from typing import Any

import redis
from redis.backoff import NoBackoff
from redis.retry import Retry

TEAM, PASSWORD = os.environ["TEAM"], os.environ["PASSWORD"]
NODES = [("127.0.0.1", int(port)) for port in os.environ["PORTS"].split(",")]
LOGIN = {"username": TEAM, "password": PASSWORD}
# Without this, redis-py tries a dead sentinel several times before the next one.
OPTIONS = {**LOGIN, "retry": Retry(NoBackoff(), 0)}
RQ_WORKER = "worker"
SECONDS = 60


def master(module: str, options: dict[str, Any], **more: Any) -> Any:
    return import_module(module).Sentinel(NODES, sentinel_kwargs=options, **LOGIN, **more).master_for("mymaster")


def celery_application() -> Any:
    url = ";".join(f"sentinel://{TEAM}:{PASSWORD}@{host}:{port}" for host, port in NODES)
    application = import_module("celery").Celery("tasks", broker=url, backend=url)
    options = {"master_name": "mymaster", "sentinel_kwargs": {**LOGIN, "retry": None}}
    application.conf.update(broker_transport_options=options, result_backend_transport_options=options)

    def team() -> str:
        return TEAM

    application.task(name="team")(team)
    return application


def bullmq_options() -> dict[str, Any]:
    return {"connection": master("redis.asyncio", {**LOGIN, "retry": None}, decode_responses=True)}


async def run_bullmq_worker() -> None:
    async def team(*_: object) -> str:
        return TEAM

    await import_module("bullmq").Worker("jobs", team, {**bullmq_options(), "autorun": False}).run()


class Client:
    def __init__(self) -> None:
        self.celery = celery_application()
        self.rq = import_module("rq").Queue(connection=master("redis", OPTIONS))
        self.loop = asyncio.new_event_loop()
        self.bullmq = import_module("bullmq").Queue("jobs", bullmq_options())
        options = {"CLIENT_CLASS": "django_redis.client.SentinelClient", "SENTINELS": NODES, "SENTINEL_KWARGS": OPTIONS}
        options |= {"USERNAME": TEAM, "PASSWORD": PASSWORD}
        cache = {"BACKEND": "django_redis.cache.RedisCache", "LOCATION": "redis://mymaster/0", "OPTIONS": options}
        import_module("django.conf").settings.configure(
            DJANGO_REDIS_CONNECTION_FACTORY="django_redis.pool.SentinelConnectionFactory", CACHES={"default": cache}
        )
        self.cache = import_module("django.core.cache").cache

    def submit(self, *names: str) -> None:
        """Gives each library a job, or a value, with each name."""
        for name in names:
            self.celery.send_task("team", task_id=name)
            self.rq.enqueue(os.getenv, "TEAM", job_id=name)
            self.loop.run_until_complete(self.bullmq.add("team", {}, {"jobId": name}))
            self.cache.set(name, TEAM, timeout=None)

    def results(self, *names: str) -> dict[str, list[str | None]]:
        """Returns the team that has run each job, or has stored each value."""
        rq_jobs = [self.rq.fetch_job(name) for name in names]
        bullmq_jobs = [self.loop.run_until_complete(import_module("bullmq").Job.fromId(self.bullmq, n)) for n in names]
        return {
            "celery": [self.celery.backend.get_task_meta(name, cache=False)["result"] for name in names],
            "rq": [job and job.return_value() for job in rq_jobs],
            "bullmq": [job and job.returnvalue for job in bullmq_jobs],
            "django": [self.cache.get(name) for name in names],
        }

    def workers(self) -> dict[str, int]:
        """Counts those that answer a broadcast, that get a message on RQ's control channel, and in CLIENT LIST."""
        return {
            "celery": len(self.celery.control.ping()),
            "rq": self.rq.connection.pubsub_numsub(f"rq:pubsub:{RQ_WORKER}")[0][1],
            # A worker may have several connections with its name, so this counts their users.
            "bullmq": len({each["user"] for each in self.loop.run_until_complete(self.bullmq.get_workers())}),
        }

    def shut_down(self) -> None:
        self.celery.control.shutdown()
        import_module("rq.command").send_shutdown_command(self.rq.connection, RQ_WORKER)

    def clear(self) -> None:
        self.celery.control.purge()
        self.rq.empty()
        self.loop.run_until_complete(self.bullmq.obliterate(force=True))
        self.cache.clear()


def insist(call: Callable[..., object], arguments: list[str]) -> object:
    """Repeats a call whose connection has broken, as an application must after a failover."""
    until = time.monotonic() + SECONDS
    while True:
        try:
            return call(*arguments)
        except (redis.ConnectionError, redis.TimeoutError, import_module("kombu.exceptions").OperationalError):
            if time.monotonic() > until:
                raise
            time.sleep(0.1)


if sys.argv[1] == "celery":
    celery_application().worker_main(["worker"])
elif sys.argv[1] == "rq":
    import_module("rq").Worker(["default"], name=RQ_WORKER, connection=master("redis", OPTIONS)).work()
elif sys.argv[1] == "bullmq":
    asyncio.run(run_bullmq_worker())
else:
    client = Client()
    for line in sys.stdin:
        method, *words = line.split()
        print(json.dumps(insist(getattr(client, method), words)), flush=True)
