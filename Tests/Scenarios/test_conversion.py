"""Collections from before feature level 9 get their trees while clients use them.

CONVERSION_MEMBERS chooses a larger sorted set. Version 0.9 stores the data, at level 8."""

import os
import random
import subprocess
import time

from harness.cluster import Cluster, eventually
from harness.redis_server import RedisServer, contents, insist_all
from harness.releases import WRITER_OF_OLD_LEVELS, build_release

MEMBERS = int(os.environ.get("CONVERSION_MEMBERS", 150_000))
MEMBERS_PER_TICK = 2_000
SESSIONS = 200
PATIENCE = 600
# A node that waits for a processor must neither start an election nor give up a request.
PATIENT = ["--election-timeout", "5", "--request-timeout", str(PATIENCE)]
# Conversion goes by the order of keys, and changes MEMORY USAGE. Nobody writes to these, so they show how far it is.
BEFORE_SCORES = "scoreboard"
AFTER_SCORES = "scores:old"
LAST = "zones"
RANKS = "for _, member in ipairs(ARGV) do redis.call('zrank', KEYS[1], member) end"


def operate(node, *words):
    subprocess.run([node.executable, *words, "--ip", node.address, "--patience", str(PATIENCE)], check=True)


def data(members):
    chance = random.Random(1)
    for start in range(0, members, 500):
        numbers = range(start, min(start + 500, members))
        yield ["ZADD", "scores", *(word for n in numbers for word in (chance.randrange(members), f"player:{n}"))]
        yield ["RPUSH", "jobs", *(f"job:{n}" for n in numbers[::10])]
    for number in range(1, members // 10):
        yield ["XADD", "events", number, "number", number]
    yield ["XGROUP", "CREATE", "events", "workers", 0]
    yield ["XREADGROUP", "GROUP", "workers", "ann", "COUNT", 300, "STREAMS", "events", ">"]
    for number in range(SESSIONS):
        yield ["HSET", f"session:{number}", "user", number, "profile", "x" * 400]
    yield ["HSET", "options", *range(2_000)]
    yield ["SADD", "tags", *(f"tag:{n}" for n in range(1_000))]
    for key in BEFORE_SCORES, AFTER_SCORES, LAST:
        yield ["RPUSH", key, *["x" * 100] * 200]


def load(client, commands):
    commands = list(commands)
    for start in range(0, len(commands), 200):
        insist_all(client, commands[start : start + 200])


def actions(number):
    """Reads and writes all over each collection. They remove none of the members that the scans must find."""
    pick = random.Random(number).randrange
    player, score, place = f"player:{pick(MEMBERS)}", pick(MEMBERS), pick(MEMBERS // 20)
    event, session = pick(MEMBERS // 10), f"session:{pick(SESSIONS)}"
    text = f"""
        ZADD scores {pick(MEMBERS)} {player} {pick(MEMBERS)} guest:{number % 9}; ZREM scores guest:{pick(9)};
        ZRANK scores {player}; ZREVRANK scores player:{pick(MEMBERS)}; ZCOUNT scores {score} +inf; ZCARD scores;
        ZREVRANGE scores 0 9 WITHSCORES; ZRANGE scores {score} {score + 5}; ZRANGEBYSCORE scores {score} +inf LIMIT 2 5;
        LPUSH jobs first:{number}; RPUSH jobs last:{number}; {"LR"[pick(2)]}POP jobs 2; LSET jobs {place} set:{number};
        LINDEX jobs -{place}; LRANGE jobs {place} {place + 5}; LMOVE jobs jobs RIGHT LEFT;
        XADD events {MEMBERS + number} number {number}; XDEL events {event}; XREVRANGE events {event + 2} - COUNT 5;
        XREADGROUP GROUP workers bob COUNT 2 STREAMS events >; XACK events workers {pick(300 + number)}; XLEN events;
        HSET {session} seen {number}; HMGET {session} user profile seen; EXPIRE {session} 86400;
        HINCRBY options {2 * pick(1_000)} 1; SADD tags tag:{pick(1_100)}"""
    return [command.split() for command in text.split(";")]


class Scan:
    """A scan that has fetched its first page."""

    def __init__(self, client, command, key):
        self.command = command
        self.key = key
        self.cursor = None
        self.found = set()
        self.advance(client, 100)
        assert self.cursor != b"0"

    def advance(self, client, count):
        if self.cursor != b"0":
            cursor, page = client.insist(self.command, self.key, self.cursor or 0, "COUNT", count).items
            self.cursor = cursor.text
            self.found.update(item.text.decode() for item in page.items[:: 1 if self.command == "SSCAN" else 2])

    def missed(self, client, members):
        while self.cursor != b"0":
            self.advance(client, 4_000)
        return sorted(set(members) - self.found)[:10]


class Progress:
    def __init__(self, client):
        self.sizes = {key: client.insist("MEMORY", "USAGE", key) for key in (BEFORE_SCORES, AFTER_SCORES, LAST)}

    def has_reached(self, client, key):
        return client.insist("MEMORY", "USAGE", key) != self.sizes[key]


class Application:
    """Sends the same commands to a node and to Redis, which is the model."""

    def __init__(self, model, scan):
        self.model = model
        self.scan = scan
        self.writes = 0

    def work_until(self, client, what, condition):
        """Unlike `eventually`, it fails if the connection does."""
        deadline = time.monotonic() + PATIENCE
        while not condition():
            assert time.monotonic() < deadline, f"it never happened that {what}"
            commands = actions(self.writes)
            found, expected = client.transaction(commands), self.model.transaction(commands)
            assert not found.is_error, found.text
            for command, ours, theirs in zip(commands, found.items, expected.items, strict=True):
                assert ours.raw == theirs.raw and not ours.is_error, (self.writes, command)
            self.writes += 1
            self.scan.advance(client, 10)

    def compare_all(self, client):
        reads = [f"ZRANGE scores {rank} {rank + 9_999} WITHSCORES" for rank in range(0, MEMBERS + 10, 10_000)]
        reads += [f"LRANGE {key} 0 -1" for key in ("jobs", BEFORE_SCORES, AFTER_SCORES, LAST)]
        reads += ["XRANGE events - +", "XPENDING events workers", "DBSIZE"]
        for words in map(str.split, reads):
            # Pytest would take minutes to describe the difference.
            is_equal = client.insist(*words).raw == self.model.insist(*words).raw
            assert is_equal, words
        for key in ["options", *(f"session:{number}" for number in range(SESSIONS))]:
            both = (each.insist("HGETALL", key).items for each in (client, self.model))
            ours, theirs = (set(zip(items[::2], items[1::2], strict=True)) for items in both)
            assert ours == theirs, key
        assert set(client.insist("SMEMBERS", "tags").items) == set(self.model.insist("SMEMBERS", "tags").items)


def ranks_are_cheap(node):
    """Work is counted, not timed. Without a tree, a rank visits hundreds of records."""
    members = [f"player:{number}" for number in range(200)]
    operate(node, "config", "set", "work-limit", "5ms")
    with node.redis() as client:
        reply = client.call("EVAL", RANKS, 1, "scores", *members)
    operate(node, "config", "set", "work-limit", "5s")
    assert not reply.is_error or b"work-limit" in reply.text, reply.text
    return not reply.is_error


def start_held(cluster):
    cluster.start(build_release(WRITER_OF_OLD_LEVELS), ["--hold-level", "8"])
    eventually("all vote at level 8", lambda: cluster.is_settled() and cluster.nodes[0].status()["level"] == 8)


def upgrade(cluster, raftnode):
    """Stops all nodes, and starts them with this version. Returns the leader and its term."""
    for node in cluster.nodes:
        assert node.stop() == 0
    cluster.start(raftnode)
    leader = cluster.await_leader()
    return leader, leader.status()["term"]


def test_conversion_goes_on_under_load_and_through_a_crash(raftnode):
    with Cluster(raftnode, arguments=PATIENT, starts=False) as cluster, RedisServer() as redis, redis.client() as model:
        start_held(cluster)
        load(model, data(MEMBERS))
        with cluster.await_leader().redis() as client:
            load(client, data(MEMBERS))
            assert not ranks_are_cheap(cluster.await_leader())
            progress = Progress(client)
            application = Application(model, Scan(client, "ZSCAN", "scores"))
            fields, tags = Scan(client, "HSCAN", "options"), Scan(client, "SSCAN", "tags")

        leader, term = upgrade(cluster, raftnode)
        with leader.redis() as client:
            application.work_until(client, "the set is next", lambda: progress.has_reached(client, BEFORE_SCORES))

            def ticks():
                return leader.status()["commit"] - application.writes

            goal = ticks() + MEMBERS // MEMBERS_PER_TICK // 4
            application.work_until(client, "a part of the set is converted", lambda: ticks() >= goal)
            assert leader.status()["term"] == term
            assert not progress.has_reached(client, AFTER_SCORES)
            cluster.kill()

        cluster.start()
        leader = cluster.await_leader()
        term = leader.status()["term"]
        with leader.redis() as client:
            application.work_until(client, "the conversion ends", lambda: progress.has_reached(client, LAST))
            assert ranks_are_cheap(leader)
            assert not application.scan.missed(client, (f"player:{number}" for number in range(MEMBERS)))
            assert not fields.missed(client, map(str, range(0, 2_000, 2)))
            assert not tags.missed(client, (f"tag:{number}" for number in range(1_000)))
            application.compare_all(client)
        assert {node.status()["term"] for node in cluster.nodes} == {term}
        operate(leader, "verify")


def test_conversion_starts_and_ends_without_writes(raftnode):
    with Cluster(raftnode, arguments=PATIENT, starts=False) as cluster:
        start_held(cluster)
        with cluster.await_leader().redis() as client:
            load(client, data(10_000))
            assert not ranks_are_cheap(cluster.await_leader())
            progress = Progress(client)
        leader, _ = upgrade(cluster, raftnode)

        def log_rests():
            before = leader.status()["last"]
            time.sleep(1)
            return leader.status()["last"] == before

        with leader.redis() as client:
            # No key has a lifetime, so there is no other reason for a tick.
            eventually("the conversion ends", lambda: progress.has_reached(client, LAST), 120)
            eventually("the ticks end", log_rests)
            assert ranks_are_cheap(leader)
        operate(leader, "verify")


def deep_trees():
    """Some members fit a leaf, and others need overflow records. A hash or a set with one of those has no tree."""
    chance = random.Random(1)
    for number in range(1, 1_501):
        member = str(chance.random()).rjust(chance.choice([20, 1_000, 1_100, 3_000, 6_000]), "x")
        yield ["ZADD", "scores", number % 3, member]
        yield [chance.choice(["LPUSH", "RPUSH"]), "list", member]
        yield ["XADD", "stream", number, "body", member]
        yield ["HSET", "hash", number, member[-40:]]
        yield ["SADD", "set", member[-40:]]
        if number % 20 == 0:
            yield ["HSET", "hash:long", number, member[-3_000:]]
            yield ["HSET", "hash:records", member, member]
            yield ["SADD", "set:records", member]
    yield ["XGROUP", "CREATE", "stream", "workers", 0]
    yield ["XREADGROUP", "GROUP", "workers", "ann", "COUNT", 200, "STREAMS", "stream", ">"]
    yield ["ZREMRANGEBYRANK", "scores", 600, 700]
    yield ["LTRIM", "list", 50, -50]


def test_redis_loads_an_export_of_deep_trees(raftnode, tmp_path):
    with Cluster(raftnode, 1) as cluster, cluster.nodes[0].redis() as client:
        node = cluster.nodes[0]
        eventually("the level has trees", lambda: node.status()["level"] >= 9)
        load(client, deep_trees())
        operate(node, "export", tmp_path / "trees.rdb")
        stored = contents(client)
    with RedisServer(file=tmp_path / "trees.rdb") as redis, redis.client() as client:
        exported = contents(client)
        client.insist("FLUSHALL")
        load(client, deep_trees())
        expected = contents(client)
    assert list(stored.keys() ^ expected.keys()) == list(exported.keys() ^ expected.keys()) == []
    assert [key for key in expected if not stored[key] == exported[key] == expected[key]] == []
