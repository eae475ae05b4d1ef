"""A job queue with its library's default settings: queues.py redis_py|celery|rq|bullmq work|COUNT

With a count, it queues that many jobs. REDIS_URL is the server. A job adds its number to the file `done` in the working
directory, and first takes JOB_SECONDS while there is a file `slow`. A number in that file limits the runs of `job`.
With SENTINEL_PORTS, Celery asks those sentinels on loopback for the master.
"""

import asyncio
import os
import sys
import time
from contextlib import suppress
from importlib import import_module
from pathlib import Path
from typing import Any

import redis

URL = os.environ["REDIS_URL"]


def job_seconds() -> float:
    return float(os.environ["JOB_SECONDS"]) if Path("slow").exists() else 0


def record(number: int) -> None:
    with Path("done").open("a") as file:
        print(number, file=file)


def job(number: int) -> None:
    with suppress(FileNotFoundError):
        while (limit := Path("slow").read_text()) and len(Path("done").read_text().split()) >= int(limit):
            time.sleep(0.05)
    time.sleep(job_seconds())
    record(number)


def redis_py(count: int | None) -> None:
    address = redis.connection.parse_url(URL)
    # Unlike from_url, this constructor has retries by default.
    client: Any = redis.Redis(host=address["host"], port=address["port"], db=address["db"])
    if count:
        client.lpush("jobs", *range(count))
    while not count:
        if popped := client.brpop("jobs", 1):
            job(int(popped[1]))


def celery(count: int | None) -> None:
    application = import_module("celery").Celery("queues", broker=URL)
    if ports := os.environ.get("SENTINEL_PORTS", "").split():
        database = URL.rpartition("/")[2]
        application.conf.broker_url = ";".join(f"sentinel://127.0.0.1:{port}/{database}" for port in ports)
        options = {"socket_timeout": 5, "retry": None}
        application.conf.broker_transport_options = {"master_name": "mymaster", "sentinel_kwargs": options}
    task = application.task(name="job")(job)
    for number in range(count or 0):
        task.delay(number)
    if not count:
        application.worker_main(["worker"])


def rq(count: int | None) -> None:
    library = import_module("rq")
    queue = library.Queue(connection=redis.from_url(URL))
    if count:
        queue.enqueue_many([queue.prepare_data("queues.job", [number]) for number in range(count)])
    else:
        import_module("rq.cli").main(["worker", "--url", URL, "--path", str(Path(__file__).parent)])


def bullmq(count: int | None) -> None:
    async def process(taken: Any, _: str) -> None:
        await asyncio.sleep(job_seconds())
        record(taken.data["number"])

    async def run() -> None:
        library = import_module("bullmq")
        if count:
            bulk = [{"name": "job", "data": {"number": number}} for number in range(count)]
            await library.Queue("jobs", {"connection": URL}).addBulk(bulk)
        else:
            await library.Worker("jobs", process, {"connection": URL, "autorun": False}).run()

    asyncio.run(run())


if __name__ == "__main__":
    program = {each.__name__: each for each in (redis_py, celery, rq, bullmq)}[sys.argv[1]]
    program(None if sys.argv[2] == "work" else int(sys.argv[2]))
