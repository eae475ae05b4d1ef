"""The requests that are counted, and the clients that send them."""

import json
import random
from collections.abc import Sequence
from dataclasses import dataclass, replace

from harness.clients import JSONClient, RedisClient, Refused

from .lockstep import SECOND, Conductor

KEYS = 3_000
CLIENTS = 50


@dataclass(frozen=True)
class Row:
    """A request is one line of JSON, or Redis commands with semicolons between them. `#` is the number of a key."""

    name: str
    request: str
    clients: int
    depth: int
    rounds: int
    # The request that creates a key, if that isn't the request itself.
    filler: str = ""

    @property
    def requests(self) -> int:
        return self.clients * self.depth * self.rounds


def single(name: str, request: str, filler: str = "") -> Row:
    return Row(f"{name}-1", request, 1, 1, 400, filler)


def many(name: str, request: str, filler: str = "") -> Row:
    return Row(f"{name}-{CLIENTS}", request, CLIENTS, 1, 20, filler)


def deep(name: str, request: str, filler: str = "") -> Row:
    return Row(f"{name}-deep", request, 4, 32, 20, filler)


TEXT = "x" * 100
SET, GET = f"SET k:# {TEXT}", "GET k:#"
HSET = "HSET h:# " + " ".join(f"field{number} value{number}" for number in range(8))
ZADD = "ZADD z # m:#"
SCRIPT = "EVAL return{redis.call('INCR',KEYS[1]),redis.call('PEXPIRE',KEYS[1],ARGV[1])} 1 r:# 900000"
MULTI = many("multi", "MULTI; INCR t:#; EXPIRE t:# 900; EXEC", "SET t:# 1 EX 800")
JSON_PUT = json.dumps({"type": "put", "key": "j:#", "value": TEXT, "keep": True})
JSON_GET = json.dumps({"type": "get", "key": "j:#", "keep": True})
STRINGS = [row for shape in (single, many, deep) for row in (shape("set", SET), shape("get", GET, SET))]

# A row finds the keys of those before it, so a new one goes at the end.
MEMORY = [
    *STRINGS,
    deep("incr", "INCR n:#"),
    deep("hset", HSET),
    deep("hgetall", "HGETALL h:#", HSET),
    deep("zadd", ZADD),
    many("script", SCRIPT, "SET r:# 1 EX 800"),
    MULTI,
    many("cached", "MULTI; PTTL k:#; GET k:#; EXEC", SET),
    deep("setex", f"SET e:# {TEXT} EX 900", f"SET e:# {TEXT} EX 800"),
    deep("mget", "MGET k:# k:1 k:2 k:3", SET),
    deep("zrange", "ZRANGEBYSCORE z # +inf LIMIT 0 10", ZADD),
    deep("sadd", "SADD s:# other; SREM s:# other", "SADD s:# first second third"),
    deep("queue", "LPUSH q job:#; RPOP q", "LPUSH q job:#"),
    deep("xadd", "XADD x * job #"),
    single("json-put", JSON_PUT),
    single("json-get", JSON_GET, JSON_PUT),
    many("json-put", JSON_PUT),
    many("json-get", JSON_GET, JSON_PUT),
]
DATABASES = [
    # A round without a request is a second of time.
    Row("idle", "", 1, 1, 2),
    *(replace(row, rounds=min(row.rounds, 100)) for row in STRINGS[:5]),
    MULTI,
    many("json-put", JSON_PUT),
]


class Clients:
    """Connections to the leader, of a user with limited rights."""

    def __init__(self, conductor: Conductor) -> None:
        self.conductor = conductor
        self.fillers = {""}
        self.redis = [conductor.connect(RedisClient, conductor.nodes[0]) for _ in range(CLIENTS)]
        self.json = [conductor.connect(JSONClient, conductor.nodes[0]) for _ in range(CLIENTS)]
        self.redis[0].insist(*"ACL SETUSER app on nopass ~* &* +@all -@admin -@dangerous".split())
        for login in "AUTH app any", json.dumps({"type": "login", "user": "app", "password": "any", "keep": True}):
            self.exchange(login, [[0]] * CLIENTS)

    def prepare(self, row: Row) -> None:
        """Creates the row's keys, and lets the nodes fill their caches and buffers."""
        if (filler := row.filler or row.request) not in self.fillers:
            self.fillers.add(filler)
            for first in reversed(range(0, KEYS, 100)):
                self.exchange(filler, [range(first, first + 100)])
        self.perform(replace(row, rounds=2), seed=0)

    def perform(self, row: Row, seed: int = 1) -> None:
        chance = random.Random(seed)
        for _ in range(row.rounds):
            if row.request:
                self.exchange(row.request, [chance.choices(range(KEYS), k=row.depth) for _ in range(row.clients)])
            else:
                self.conductor.pass_time(SECOND)

    def exchange(self, request: str, keys: Sequence[Sequence[int]]) -> None:
        """Lets each client send the request for its keys. The nodes go on only when all have."""
        pipelines = [[part for key in own for part in request.replace("#", str(key)).split(";")] for own in keys]
        if request.startswith("{"):
            for writer, lines in zip(self.json, pipelines, strict=False):
                writer.socket.sendall("".join(line + "\n" for line in lines).encode())
            objects = [client.read_line() for client in self.json[: len(keys)] for _ in pipelines[0]]
            errors = [text for text in objects if "error" in json.loads(text)]
        else:
            for sender, lines in zip(self.redis, pipelines, strict=False):
                sender.send(line.split() for line in lines)
            replies = [client.read() for client in self.redis[: len(keys)] for _ in pipelines[0]]
            errors = [part.text for reply in replies for part in (reply, *reply.items) if part.is_error]
        if errors:
            raise Refused(f"{request[:40]}: {errors[0].decode()}")
