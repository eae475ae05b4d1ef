"""Libraries with their default settings survive outages and splits. A real Redis is the control.

Neither Debian nor PyPI has ioredis or a current go-redis, so two classes send what their sources send.
"""

import os
import re
import subprocess
import threading
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager, suppress

import pytest
import redis
from harness.clients import RedisClient
from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer, fields
from harness.sites import SiteLink, TwoSites
from outages import Worker
from redis.multidb.client import MultiDBClient
from redis.multidb.config import DatabaseConfig, MultiDbConfig
from redis.multidb.exception import TemporaryUnavailableException
from test_failing_over import insist
from test_listeners import PASSWORD, redis_sentinel
from test_outage_replies import alone, is_loading
from test_sites import add_node, run
from test_splitting import SPLIT, pair  # noqa: F401

SERVERS = ["redis", "raftnode"]


@contextmanager
def loading(server):
    """Restarts a Redis, which then loads its data until the block ends."""
    with server.client() as client:
        client.insist("SELECT", 9)
        client.insist("MSET", *(word for key in range(6_000) for word in (key, os.urandom(1_100))))
    server.save()
    server.process.kill()
    server.process.wait()
    delays = ["--key-load-delay", "50000", "--loading-process-events-interval-bytes", "1024"]
    server.process = subprocess.Popen([*server.process.args, *delays])
    eventually("Redis is loading", lambda: is_loading(server.port))
    yield
    with server.client() as client:
        client.insist("CONFIG", "SET", "key-load-delay", 0)
    server.await_ready()


@contextmanager
def serving(kind, raftnode):
    """Yields a port, and an outage of its server, which begins once the server knows of it."""
    if kind == "redis":
        with RedisServer() as server:
            yield server.port, loading(server)
        return
    with Cluster(raftnode, store="memory", arguments=["--request-timeout", "5"]) as cluster:
        leader = cluster.await_leader()

        @contextmanager
        def outage():
            with alone(cluster, leader):
                eventually("the node knows that it is cut off", lambda: is_loading(leader.port))
                yield

        yield leader.port, outage()


class IORedisSubscriber(threading.Thread):
    """`connectHandler`, `_readyCheck` and `readyHandler` of ioredis 6.0. An error of `SUBSCRIBE` ends its process."""

    def __init__(self, port, checks_readiness):
        super().__init__(daemon=True)
        self.port, self.checks_readiness = port, checks_readiness
        self.subscriptions, self.waits, self.error = 0, 0, None
        self.has_message = threading.Event()

    def run(self):
        while not self.error and not self.has_message.wait(0.05):
            with suppress(OSError), RedisClient(self.port) as client:
                client.pipeline([["HELLO", 3], ["CLIENT", "SETINFO", "LIB-NAME", "ioredis"]])
                while self.checks_readiness and b"\nloading:0" not in client.insist("INFO").text:
                    self.waits += 1
                    self.has_message.wait(0.1)
                if (reply := client.call("SUBSCRIBE", "news")).is_error:
                    self.error = reply.text
                    return
                self.subscriptions += 1
                client.read()
                self.has_message.set()


@pytest.mark.parametrize("kind", SERVERS)
def test_ioredis_subscribers_and_a_celery_worker_survive_an_outage(raftnode, kind, tmp_path):
    with serving(kind, raftnode) as (port, outage), ExitStack() as stack:
        worker = Worker("celery", port, 0, tmp_path)
        stack.callback(worker.end)
        (worker.folder / "slow").unlink()
        worker.queue(1)
        patient, eager = subscribers = [IORedisSubscriber(port, checks) for checks in (True, False)]
        for subscriber in subscribers:
            subscriber.start()
            stack.callback(subscriber.has_message.set)
        witness = redis.Redis(port=port)
        eventually("all work", lambda: patient.subscriptions and eager.subscriptions and worker.done, 120)
        eventually("the job is acknowledged", lambda: not witness.exists("unacked"))

        def has_retried():
            return worker.process.poll() is not None or "Trying again" in (worker.folder / "log").read_text()

        with outage:
            eventually("both reconnect", lambda: eager.error or (patient.waits and eager.subscriptions > 1))
            eventually("the worker finds the server away", has_retried)
            assert (patient.error, eager.error, worker.process.poll()) == (None, None, None)
            for line in ("PING", "GET a", "SET a 1", "BRPOP jobs 1", "EVAL return 0", "DBSIZE"):
                with RedisClient(port) as client:
                    assert client.call(*line.split()).text.startswith(b"LOADING "), line
            with RedisClient(port) as client:
                assert b"\nloading_eta_seconds:" in client.insist("INFO", "persistence").text
                for line in ("AUTH default any", "SELECT 1", "ECHO a", "ROLE", "CLIENT LIST", "PSUBSCRIBE a*"):
                    client.insist(*line.split())

        def both_hear():
            witness.publish("news", "back")
            return all(subscriber.has_message.is_set() for subscriber in subscribers)

        eventually("both get messages again", both_hear)
        worker.queue(2)
        eventually("the worker runs another job", lambda: worker.done == 2, 120)


def test_redis_py_repeats_no_write(raftnode):
    with serving("raftnode", raftnode) as (port, outage), ThreadPoolExecutor() as pool:
        # The library would repeat a write after its own timeout, whatever the server does.
        client = redis.Redis(port=port, socket_timeout=None)
        pipeline = client.pipeline(transaction=False).incr("n").blpop("none").incr("later")
        replies = pool.submit(pipeline.execute, raise_on_error=False)
        eventually("the pipeline waits", lambda: client.info("clients")["blocked_clients"])
        with outage:
            first, *rest = replies.result(60)
        assert first == 1 and [type(reply) for reply in rest] == [redis.exceptions.TryAgainError] * 2
        assert client.mget("n", "later") == [b"1", None]


def ping_count(port):
    with RedisClient(port) as client:
        line = re.search(rb"cmdstat_ping:.*", client.insist("INFO", "commandstats").text)
    return sum(map(int, re.findall(rb"(?::|rejected_)calls=(\d+)", line[0]))) if line else 0


@contextmanager
def multi_database_client(*ports):
    """It prefers the first port. Only its waits are shorter than by default, where they take minutes."""
    databases = [
        DatabaseConfig(weight=1 / place, client_kwargs={"port": port}, grace_period=0.2)
        for place, port in enumerate(ports, 1)
    ]
    waits = {"health_check_interval": 0.1, "health_check_delay": 0.01, "auto_fallback_interval": 0.1}
    client = MultiDBClient(MultiDbConfig(databases, health_check_timeout=60, **waits))
    try:
        assert client.set("color", "blue")
        yield client
    finally:
        client.close()


def expect_writes_stay_away(client, former, present):
    def writes():
        with suppress(redis.RedisError, TemporaryUnavailableException):
            return client.set("color", "green")

    eventually("the client has checked the former server many times", lambda: ping_count(former) > 10)
    eventually("the client writes again", writes)
    assert [client.incr("n") for _ in range(50)] == list(range(1, 51))
    assert redis.Redis(port=present).get("n") == b"50"


def test_a_multi_database_client_avoids_a_loading_redis():
    with RedisServer() as main, RedisServer() as west, multi_database_client(main.port, west.port) as client:
        with loading(main):
            expect_writes_stay_away(client, main.port, west.port)


def test_a_multi_database_client_avoids_a_fenced_node(pair):  # noqa: F811
    _, main, standby = pair
    with multi_database_client(main.port, standby.port) as client:
        main.kill()
        insist(standby, "site", "failover", "queue", "--yes")
        main.start()
        eventually("the node is fenced", lambda: main.status().get("fork", {}).get("state") == "fenced")
        with main.redis() as checker:
            checker.insist("CONFIG", "RESETSTAT")
        expect_writes_stay_away(client, main.port, standby.port)
    with main.redis() as subscriber, main.json() as probe:
        assert subscriber.insist("SENTINEL", "MASTERS").items == ()
        subscriber.insist("SUBSCRIBE", "news")
        assert probe.insist({"type": "ping"})["is_alive"]


class GoRedisFailover:
    """`sentinelFailover` of go-redis 9.22. It asks all sentinels at once, and never forgets one."""

    def __init__(self, port):
        self.sentinels = {port}

    def possible_masters(self):
        """The library takes whichever answer comes first."""
        masters = set()
        for port in sorted(self.sentinels):
            with suppress(OSError), RedisClient(port) as client:
                if address := client.insist("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").items:
                    masters.add(int(address[1].text))
                    others = client.insist("SENTINEL", "SENTINELS", "mymaster").items
                    self.sentinels |= {int(fields(other)[b"port"].text) for other in others}
        return masters


def test_go_redis_stays_with_its_cluster_after_a_split(raftnode):
    with Cluster(raftnode, 1) as cluster:
        main = cluster.nodes[0]
        queue = add_node(cluster, "-d", "--site", "queue", "--join", main.address, "--announce-own-site")
        queue.start()
        queue.await_ready()
        old, new = GoRedisFailover(main.port), GoRedisFailover(queue.port)
        assert (old.possible_masters(), new.possible_masters()) == ({main.port}, {queue.port})
        insist(main, *SPLIT, "--allow-empty")
        main.stop()
        assert old.possible_masters() == set()
        main.start()
        main.await_ready()
        assert (old.possible_masters(), new.possible_masters()) == ({main.port}, {queue.port})


def test_sentinel_clients_pass_over_a_real_sentinel_without_their_master(tmp_path):
    with redis_sentinel(tmp_path) as port, RedisClient(port) as sentinel:
        (master,) = GoRedisFailover(port).possible_masters()
        (tmp_path / "other").mkdir()
        with redis_sentinel(tmp_path / "other") as first, RedisClient(first) as other:
            other.insist("SENTINEL", "REMOVE", "mymaster")
            assert sentinel.insist("SENTINEL", "MASTERS").items and not other.insist("SENTINEL", "MASTERS").items
            client = redis.Sentinel([("127.0.0.1", first), ("127.0.0.1", port)], password=PASSWORD)
            assert client.discover_master("mymaster")[1] == master and client.master_for("mymaster").incr("n") == 1


def test_redis_py_leaves_a_node_of_its_own_site_that_is_cut_off(raftnode):
    with TwoSites(raftnode, 0, standby_options=["--announce-own-site"]) as sites:
        first, second, third = west = sorted(sites.sites["west"], key=lambda node: node.address)
        sentinels = redis.Sentinel([("127.0.0.1", node.port) for node in west])
        eventually("all name one master", lambda: GoRedisFailover(third.port).possible_masters() == {first.port})
        assert sentinels.master_for("mymaster").incr("n") == 1
        with third.redis() as listener:
            listener.insist("SUBSCRIBE", "+switch-master")
            # The node still reaches the others of its site.
            link = sites.relays[first].link = SiteLink(0)
            link.is_cut = True
            try:
                assert listener.read().items[2].text.split()[2::2] == [b"%d" % node.port for node in (first, second)]
                eventually("all name the next", lambda: sentinels.discover_master("mymaster")[1] == second.port)
                assert sentinels.master_for("mymaster").incr("n") == 2
            finally:
                link.is_cut = False


def test_an_owner_learns_at_the_old_site_where_its_namespace_is(pair, monkeypatch):  # noqa: F811
    _, main, queue = pair

    def login(port, name, password):
        with RedisClient(port) as client:
            return client.call("AUTH", name, password).text

    with main.redis() as admin:
        for name, database in [("stayer", 1), ("mover", 2)]:
            admin.insist("ACL", "SETUSER", name, "on", ">secret", "~*", "&*", "+@all", f"db={database}", "owner")
        admin.insist("ACL", "SETUSER", "root", "on", ">secret", "~*", "&*", "+@all")
    monkeypatch.setenv("RAFTNODE_USER", "root")
    monkeypatch.setenv("RAFTNODE_PASSWORD", "secret")
    with RedisServer() as control:
        wrong = login(control.port, "mover", "guess")
    insist(main, *SPLIT)
    eventually("the user has left", lambda: login(main.port, "mover", "secret") != b"OK")
    main.stop()
    main.start()
    main.await_ready()
    with pytest.raises(redis.ResponseError, match="CLOSED namespace .2. belongs to the site 'queue'"):
        redis.Redis(port=main.port, username="mover", password="secret").get("color")
    with main.json() as client:
        reply = client.ask({"type": "login", "user": "mover", "password": "secret"})
        assert reply["error"]["code"] == "namespace_closed"
    assert login(main.port, "mover", "guess") == login(queue.port, "stayer", "secret") == wrong
    assert login(queue.port, "mover", "secret") == b"OK"
    eventually("the namespace opens again", lambda: run(main, "namespaces", "reopen", "2").returncode == 0)
    assert login(main.port, "mover", "secret") == wrong
