#!/usr/bin/env python3
"""Runs libraries that work with Redis against three nodes, and kills the leader halfway: apps.py RAFTNODE [NAME…]

Each one runs three times: with all nodes, while the leader is killed, and with the two nodes that are left.
Then Sentinel and Cluster clients lose the node that they are connected to; see failing_over.py.
Job queues and caches fill and clear backlogs of 50,000; see backlogs.py.
They work off a backlog through rolling restarts and a lost majority, with Redis as the control; see outages.py.
Two owners of namespaces run the same job queues and cache, and must not notice each other; see teams.py.
Sidekiq, Predis and phpredis come from Debian. The others come from PyPI, and are installed in .build/apps.
Last, whole programs must behave as on a real Redis; see systems/judge.py. The name `systems` selects all of them.
micromamba installs them from conda-forge, in .build/systems.
STORE selects one of the three stores. Prints a line for each, and exits with status 1 if one fails.
"""

import asyncio
import contextlib
import fnmatch
import math
import os
import pathlib
import socket
import subprocess
import sys
import tempfile
import threading
import time

import backlogs
import failing_over
import outages
import teams
from systems import judge

ROOT = pathlib.Path(__file__).resolve().parents[2]
LIBRARIES = ["redis", "limits", "dogpile.cache", "aiocache", "django-redis", "redlock-py", "rq", "celery",
             "channels-redis", "python-socketio", "Flask", "Flask-Limiter", "huey", "dramatiq", "pytest<9",
             "pytest-timeout", "valkey-glide-sync", "bullmq"]
# A version of redis-py whose tests were written for Redis 7, and those of them that need no module, cluster or sentinel.
REDIS_PY = "5.0.8"
REDIS_PY_UNITS = ["commands", "encoding", "function", "lock", "pipeline", "pubsub", "scripting"]


def enter_environment():
    """Restarts this program with the installed libraries."""
    folder = ROOT / ".build" / "apps"
    python = folder / "bin" / "python"
    if pathlib.Path(sys.prefix) == folder:
        return
    if not python.exists():
        subprocess.run([sys.executable, "-m", "venv", folder], check=True)
    subprocess.run([python, "-m", "pip", "install", "--quiet", *LIBRARIES], check=True)
    # It requires an older library than Celery does, but works with the newer one.
    subprocess.run([python, "-m", "pip", "install", "--quiet", "--no-deps", "arq"], check=True)
    os.execv(python, [str(python), *sys.argv])


class Relay:
    """Forwards connections to a node, and calls `sent` whenever it has forwarded bytes of a client."""

    def __init__(self, target, sent):
        self.target, self.sent = target, sent
        self.listener = socket.create_server(("127.0.0.1", 0))
        self.port = self.listener.getsockname()[1]
        threading.Thread(target=self.accept, daemon=True).start()

    def accept(self):
        with contextlib.suppress(OSError), self.listener:
            while True:
                client, _ = self.listener.accept()
                node = socket.create_connection(("127.0.0.1", self.target))
                for arguments in ((client, node, self.sent), (node, client, lambda: None)):
                    threading.Thread(target=self.forward, args=arguments, daemon=True).start()

    @staticmethod
    def forward(source, target, sent):
        with contextlib.suppress(OSError):
            target.setsockopt(socket.IPPROTO_TCP, socket.TCP_NODELAY, 1)
            while data := source.recv(1 << 16):
                target.sendall(data)
                sent()
        with contextlib.suppress(OSError):
            target.shutdown(socket.SHUT_RDWR)


class Nodes:
    """Three nodes on this machine. Clients use `ports`, where relays count their requests."""

    def __init__(self, raftnode, store):
        self.folder = tempfile.TemporaryDirectory()
        self.ports = []
        for _ in range(3):
            with socket.socket() as free:
                free.bind(("127.0.0.1", 0))
                self.ports.append(free.getsockname()[1])
        addresses = [f"127.0.0.1:{port}" for port in self.ports]
        self.processes = [
            subprocess.Popen(
                [raftnode, "--ip", address, "--store", store, "--volume", f"{self.folder.name}/{port}",
                 "--peers", ",".join(other for other in addresses if other != address)],
                stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
            for address, port in zip(addresses, self.ports)]
        self.own_ports = self.ports
        self.requests, self.last_request, self.leader = 0, math.inf, None

    def start(self):
        """Waits for the cluster, and connects the clients."""
        for port in self.own_ports:
            self.await_answer(redis.Redis(port=port))
        self.connect(self.own_ports)

    def connect(self, targets):
        self.ports = [Relay(target, self.count_request).port for target in targets]
        self.clients = [redis.Redis(port=port) for port in self.ports]

    def count_request(self):
        self.requests += 1
        if self.requests >= self.last_request:
            self.leader.kill()

    @staticmethod
    def await_answer(client):
        until = time.monotonic() + 20
        while True:
            try:
                return client.set("ready", 1)
            except redis.RedisError:
                if time.monotonic() > until:
                    raise
                time.sleep(0.05)

    def kill_leader_halfway(self):
        """Moves the clients to the followers. The leader dies after half as many requests as the last run has sent."""
        roles = [redis.Redis(port=port).info("raft")["raft_role"] for port in self.own_ports]
        self.leader = self.processes[roles.index("leader")]
        followers = [port for port, role in zip(self.own_ports, roles) if role != "leader"]
        self.connect(followers + followers[:1])
        self.requests, self.last_request = 0, self.requests // 2

    def close(self):
        for process in self.processes:
            process.kill()
            process.wait()
        self.folder.cleanup()


def in_threads(count, work):
    threads = [threading.Thread(target=work, args=(number,)) for number in range(count)]
    for thread in threads:
        thread.start()
    for thread in threads:
        thread.join()


def redis_lock(nodes, name):
    """redis-py locks synchronize threads that use different nodes."""
    counter = [0]

    def count(number):
        for _ in range(10):
            with nodes.clients[number % 3].lock(name, timeout=20, sleep=0.002):
                value = counter[0]
                time.sleep(0)
                counter[0] = value + 1

    in_threads(12, count)
    assert counter[0] == 120, counter


def redis_scripts(nodes, name):
    """A script that was loaded on one node also runs on the others, even in a pipeline."""
    script = nodes.clients[0].register_script("return {KEYS[1], ARGV[1]}")
    for client in nodes.clients:
        assert script(keys=[name], args=[5], client=client) == [name.encode(), b"5"]
        with client.pipeline() as pipeline:
            script(keys=[name], args=[6], client=pipeline)
            assert pipeline.execute() == [[name.encode(), b"6"]]


def rate_limits(nodes, name):
    from limits import parse, storage, strategies
    for strategy in (strategies.FixedWindowRateLimiter, strategies.SlidingWindowCounterRateLimiter):
        limiter = strategy(storage.storage_from_string(f"redis://127.0.0.1:{nodes.ports[1]}"))
        hits = [limiter.hit(parse("3/hour"), strategy.__name__, name) for _ in range(5)]
        assert hits == [True] * 3 + [False] * 2, hits


def dogpile(nodes, name):
    from dogpile.cache import make_region
    arguments = {"port": nodes.ports[2], "distributed_lock": True, "thread_local_lock": False}
    region = make_region().configure("dogpile.cache.redis", arguments=arguments)
    assert region.get_or_create(name, lambda: {"a": 1}) == {"a": 1}
    assert region.get(name) == {"a": 1}


def aiocache_lock(nodes, name):
    import aiocache

    async def work():
        async with aiocache.RedisCache(endpoint="127.0.0.1", port=nodes.ports[0]) as cache:
            async with aiocache.lock.RedLock(cache, name, lease=5):
                await cache.set(name, "1")
            assert await cache.get(name) in ("1", b"1")

    asyncio.run(work())


def django(nodes, name):
    """No increment is lost. This needs a script; see `incr` of django-redis."""
    from django_redis.cache import RedisCache
    cache = RedisCache(f"redis://127.0.0.1:{nodes.ports[1]}/1", {})
    cache.set(name, 1, timeout=100)
    in_threads(8, lambda _: [cache.incr(name) for _ in range(50)])
    assert cache.get(name) == 401, cache.get(name)


def redlock(nodes, name):
    from redlock import Redlock
    manager = Redlock([{"host": "127.0.0.1", "port": nodes.ports[0], "db": 0}])
    lock = manager.lock(name, 10_000)
    assert lock and not nodes.clients[1].set(name, "other", nx=True)
    manager.unlock(lock)
    assert nodes.clients[2].get(name) is None


def flask_limiter(nodes, name):
    from flask import Flask
    from flask_limiter import Limiter
    application = Flask(name)
    Limiter(lambda: name, app=application, default_limits=["3 per hour"],
            storage_uri=f"redis://127.0.0.1:{nodes.ports[0]}")
    application.add_url_rule("/", view_func=lambda: "ok")
    answers = [application.test_client().get("/").status_code for _ in range(5)]
    assert answers == [200] * 3 + [429] * 2, answers


def rq(nodes, name):
    """One node receives the jobs, and a worker on another one runs each job once."""
    from rq import Queue, SimpleWorker
    queue = Queue(name, connection=nodes.clients[0])
    jobs = [queue.enqueue(pow, 2, number) for number in range(20)]
    SimpleWorker([Queue(name, connection=nodes.clients[1])], connection=nodes.clients[1]).work(
        burst=True, logging_level="ERROR")
    assert [job.return_value(refresh=True) for job in jobs] == [2 ** number for number in range(20)]


def celery(nodes, name):
    """Tasks with results, a chord and an error. Their worker waits for them at another node."""
    from celery import Celery, chord
    from celery.contrib.testing.worker import start_worker

    def application(port):
        url = f"redis://127.0.0.1:{port}/2"
        made = Celery(name, broker=url, backend=url, broker_connection_retry_on_startup=True)
        made.conf.task_default_queue = name
        return made

    worker, client = application(nodes.ports[1]), application(nodes.ports[0])
    def double(number):
        return 2 * number

    def total(numbers):
        return sum(numbers)

    for made in (worker, client):
        made.task(name="double")(double)
        made.task(name="total")(total)
    with start_worker(worker, pool="threads", concurrency=4, perform_ping_check=False, loglevel="ERROR"):
        double, total = client.tasks["double"], client.tasks["total"]
        assert [result.get(timeout=20) for result in [double.delay(number) for number in range(20)]] == [
            2 * number for number in range(20)]
        assert chord([double.s(number) for number in range(10)])(total.s()).get(timeout=20) == 90


def arq(nodes, name):
    from arq import create_pool, func
    from arq.connections import RedisSettings
    from arq.worker import Worker

    async def double(_, number):
        return 2 * number

    async def work():
        pool = await create_pool(RedisSettings(port=nodes.ports[0]), default_queue_name=name)
        jobs = [await pool.enqueue_job("double", number) for number in range(20)]
        worker = Worker([func(double, name="double")], redis_settings=RedisSettings(port=nodes.ports[1]),
                        queue_name=name, burst=True, poll_delay=0.05, handle_signals=False)
        await worker.async_run()
        assert [await job.result(timeout=10) for job in jobs] == [2 * number for number in range(20)]
        await worker.close()

    asyncio.run(work())


def channels(nodes, name):
    """Django Channels: messages to a channel and to a group, between processes that use different nodes."""
    from channels_redis.core import RedisChannelLayer
    from channels_redis.pubsub import RedisPubSubChannelLayer

    async def work(kind):
        one, other = (kind(hosts=[("127.0.0.1", nodes.ports[place])]) for place in (0, 1))
        channel = await other.new_channel()
        await other.group_add(name, channel)
        received = asyncio.create_task(other.receive(channel))
        await asyncio.sleep(0.2)
        await one.group_send(name, {"type": "greeting", "text": "hello"})
        assert (await asyncio.wait_for(received, 10))["text"] == "hello"
        for layer in (one, other):
            await layer.flush()

    for kind in (RedisChannelLayer, RedisPubSubChannelLayer):
        asyncio.run(work(kind))


def socket_io(nodes, name):
    """Socket.IO: messages from one server to a room reach the clients of another server."""
    import socketio

    async def work():
        heard = asyncio.Queue()
        manager = socketio.AsyncRedisManager(f"redis://127.0.0.1:{nodes.ports[1]}", channel=name)
        server = socketio.AsyncServer(client_manager=manager, async_mode="asgi")
        original = manager._handle_emit

        async def note(message):
            await heard.put(message)
            await original(message)

        manager._handle_emit = note
        manager.initialize()
        sender = socketio.AsyncRedisManager(f"redis://127.0.0.1:{nodes.ports[0]}", channel=name, write_only=True)
        for _ in range(50):
            await sender.emit("news", {"a": 1}, room="all")
            with contextlib.suppress(asyncio.TimeoutError):
                message = await asyncio.wait_for(heard.get(), 0.2)
                assert message["event"] == "news", message
                return
        raise AssertionError("no message has come")

    asyncio.run(work())


def huey(nodes, name):
    from huey import RedisHuey
    queue = RedisHuey(name, port=nodes.ports[0], blocking=True)
    double = queue.task()(lambda number: 2 * number)
    results = [double(number) for number in range(10)]
    consumer = queue.create_consumer(workers=2)
    consumer._set_signal_handlers = lambda: None
    consumer.start()
    assert [result.get(blocking=True, timeout=20) for result in results] == [2 * number for number in range(10)]
    consumer.stop(graceful=True)


def dramatiq(nodes, name):
    import dramatiq as library
    from dramatiq.brokers.redis import RedisBroker
    broker = RedisBroker(port=nodes.ports[0], namespace=name)
    done = []
    actor = library.actor(done.append, broker=broker, actor_name="note", queue_name=name)
    worker = library.Worker(broker, worker_timeout=100, worker_threads=2)
    worker.start()
    for number in range(20):
        actor.send(number)
    broker.join(name, timeout=20_000)
    worker.stop()
    assert sorted(done) == list(range(20)), done


def sidekiq(nodes, name):
    """Immediate, scheduled and retried jobs. Their worker waits for them at another node."""
    program = ROOT / "Tests/EndToEndTests/Programs/sidekiq.rb"

    def at(place):
        return {**os.environ, "QUEUE": name, "REDIS_URL": f"redis://127.0.0.1:{nodes.ports[place]}"}

    worker = subprocess.Popen(["sidekiq", "-r", program, "-q", name, "-c", "4"], env=at(1), stdout=subprocess.DEVNULL,
                              stderr=subprocess.DEVNULL)
    try:
        subprocess.run(["ruby", program, "push"], env=at(0), check=True, capture_output=True)
        client = redis.Redis(port=nodes.ports[2], socket_timeout=90)
        done = [int(client.blpop(f"{name}:done", 60)[1]) for _ in range(21)]
        assert sorted(done) == list(range(21)), done
    finally:
        worker.kill()
        worker.wait()


def redis_py_tests(nodes, name):
    """The tests of redis-py itself, except those in differences-redis-py.txt."""
    folder = pathlib.Path(sys.prefix) / f"redis-{REDIS_PY}"
    if not folder.exists():
        subprocess.run([sys.executable, "-m", "pip", "download", "--quiet", "--no-deps", "--no-binary", "redis", "--dest",
                        folder.parent, f"redis=={REDIS_PY}"], check=True)
        subprocess.run(["tar", "xf", f"{folder}.tar.gz"], cwd=folder.parent, check=True)
    lines = (ROOT / "Tests/EndToEndTests/Redis/differences-redis-py.txt").read_text().splitlines()
    patterns = [pattern for line in lines if not line.startswith("#") for pattern in line.split()]

    def pytest(*arguments):
        return subprocess.run(
            [sys.executable, "-m", "pytest", "--quiet", "--tb=no", "--timeout=30", "-W", "ignore", "-m",
             "not onlycluster and not redismod and not ssl and not replica",
             f"--redis-url=redis://localhost:{nodes.ports[1]}/9", *arguments],
            cwd=folder, env={**os.environ, "COLUMNS": "240"}, capture_output=True, text=True)

    listed = pytest("--collect-only", *[f"tests/test_{unit}.py" for unit in REDIS_PY_UNITS]).stdout.splitlines()
    tests = [line for line in listed if "::" in line]
    chosen = [test for test in tests if not any(fnmatch.fnmatch(test, f"*::test_{pattern}") for pattern in patterns)]
    assert chosen, listed
    result = pytest(*chosen)
    if result.returncode:
        print(result.stdout)
    summary = f"{result.stdout.splitlines()[-1]}; {len(tests) - len(chosen)} documented differences"
    assert result.returncode == 0, summary
    return summary


APPLICATIONS = [redis_lock, redis_scripts, rate_limits, dogpile, aiocache_lock, django, redlock, flask_limiter, rq, celery,
                arq, channels, socket_io, huey, dramatiq, sidekiq, redis_py_tests]


def run(application, nodes, moment):
    """Runs an application before, during or after the leader's death, and returns a note."""
    name = f"{application.__name__}-{moment}"
    if moment != "during":
        return application(nodes, name)
    # Workers that poll send more requests in one run than in the next, so a run may end before the kill.
    while nodes.requests < nodes.last_request:
        nodes.kill_leader_halfway()
        note = application(nodes, f"{name}-{nodes.last_request}")
    return f"(at request {nodes.last_request} of {nodes.requests}) {note or ''}"


def report(title, work):
    """Prints the result of a run, and returns the number of failures."""
    try:
        print(f"ok      {title}", work() or "", flush=True)
        return 0
    except Exception as error:  # Any exception from a library is its result.
        print(f"FAILED  {title}: {type(error).__name__}: {str(error)[:1000]}", flush=True)
        return 1


def main(raftnode, names):
    from django.conf import settings
    settings.configure()
    known = {application.__name__: application for application in APPLICATIONS}
    everything = [*known, *failing_over.CLIENTS, *backlogs.LIBRARIES, *outages.TRIALS, "teams", *judge.SCENES]
    names = [each for name in names for each in (judge.SCENES if name == "systems" else [name])]
    if not set(names) <= set(everything):
        sys.exit(f"the names are: {', '.join(everything)}, systems")
    failures = 0
    for store in os.environ.get("STORE", "log memory database").split():
        for name in names or everything:
            if name in failing_over.CLIENTS:
                failures += report(f"{store:8} its own node fails: {name}",
                                   lambda: failing_over.fail_over(failing_over.CLIENTS[name], raftnode, store))
                continue
            if name in backlogs.LIBRARIES:
                failures += report(f"{store:8} {backlogs.COUNT:,} at once: {name}",
                                   lambda: backlogs.run(backlogs.LIBRARIES[name], raftnode, store))
                continue
            if name in outages.TRIALS:
                failures += report(f"{store:8} job queues, as on Redis: {name}",
                                   lambda: outages.run(name, raftnode, store))
                continue
            if name == "teams":
                failures += report(f"{store:8} two owners, through the leader's death: {name}",
                                   lambda: teams.run(raftnode, store))
                continue
            if name in judge.SCENES:
                failures += report(f"{store:8} as on Redis, through the leader's death: {name}",
                                   lambda: judge.run(name, raftnode, store))
                continue
            with contextlib.closing(Nodes(raftnode, store)) as nodes:
                nodes.start()
                for moment in ("before", "during", "after"):
                    failures += report(f"{store:8} {moment:6} the leader's death: {name}",
                                       lambda: run(known[name], nodes, moment))
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    enter_environment()
    import redis
    main(sys.argv[1], sys.argv[2:])
