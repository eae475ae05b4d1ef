"""Legal requests that take much memory: long values, short commands that create or read them, and slow readers."""

import random
import re
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack

from harness.clients import Command, RedisClient
from harness.cluster import Node

MIX_SECONDS = 15
KEYS_MAX = 48
# Each mix uses one set of keys, so the values of the others grow cold.
KEY_SETS = 3
SERVED = "served"
# The node closes the connection after this error, so a client must send nothing more on it.
CLOSING_ERROR = "limit of memory for clients"


def kind_of(error: str) -> str:
    return re.sub(r"\d+", "N", error[:110])


class Mix:
    """What all clients prefer for a while. In an even mix, deletions and short values relieve every shortage."""

    def __init__(self, seed: str) -> None:
        chance = random.Random(seed)
        self.seed = seed
        self.keys = chance.choice([16, KEYS_MAX])
        self.halvings_max = chance.choice([1, 1, 6])
        self.share_of_zeros = chance.choice([0, 0.5, 1])
        self.bias = chance.choice([0, 8, 8])
        self.first_key = KEYS_MAX * chance.randrange(KEY_SETS)

    def key(self, kind: str, number: int) -> str:
        return f"hungry:{kind}:{self.first_key + number % self.keys}"

    def weights(self, choice: str, count: int) -> list[float]:
        chance = random.Random(f"{self.seed} {choice}")
        return [chance.random() ** self.bias for _ in range(count)]


class Traffic:
    """One client's requests. A seed repeats the mixes, but not the timing."""

    def __init__(self, seed: int, client: int, value_bytes: int) -> None:
        self.seed = seed
        self.start = time.monotonic()
        self.mix = self.current_mix()
        self.chance = random.Random(f"{seed} client {client}")
        self.value_bytes = value_bytes
        self.is_full = False

    def current_mix(self) -> Mix:
        return Mix(f"{self.seed} mix {int(time.monotonic() - self.start) // MIX_SECONDS}")

    def size(self) -> int:
        return max(int(self.value_bytes / 2 ** self.chance.uniform(0, self.mix.halvings_max)) - 8, 1)

    def key(self, kind: str = "string") -> str:
        return self.mix.key(kind, self.chance.randrange(self.mix.keys))

    def keys(self, kind: str) -> list[str]:
        return [self.key(kind) for _ in range(self.chance.randint(1, self.mix.keys))]

    def value(self) -> bytes:
        is_zeros = self.chance.random() < self.mix.share_of_zeros
        return bytes(self.size()) if is_zeros else self.chance.randbytes(self.size())

    def deletion(self) -> Command:
        return ["DEL", *self.keys("string"), *self.keys("list")]

    def any_keys(self) -> list[str]:
        """Returns half of all keys, also of earlier mixes."""
        keys = [f"hungry:{kind}:{number}" for kind in ("string", "list") for number in range(KEYS_MAX * KEY_SETS)]
        return self.chance.sample(keys, len(keys) // 2)

    def cleanup(self) -> Command:
        """Without it, the keys of earlier mixes could keep the store full for minutes."""
        return ["DEL", *self.any_keys()]

    def short_command(self) -> Command:
        """Returns a short request that may read or create much data."""
        key, other, size = self.key(), self.key(), self.size()
        commands: list[Command] = [
            ["SETBIT", key, 8 * size, 1],
            ["SETRANGE", key, size, "x"],
            ["APPEND", key, "x"],
            ["COPY", key, other, "REPLACE"],
            ["RENAME", key, other],
            ["EXPIRE", key, 3_600],
            ["BITOP", "OR", key, other, self.key()],
            ["EVAL", "return redis.call('set', KEYS[1], string.rep('x', ARGV[1]))", 1, key, size],
            ["GET", key],
            ["MGET", key, other],
            ["DUMP", key],
            ["EXISTS", *self.any_keys()],
            self.deletion(),
            ["COPY", self.key("list"), self.key("list"), "REPLACE"],
            ["LRANGE", self.key("list"), 0, -1],
        ]
        return self.chance.choices(commands, self.mix.weights("command", len(commands)))[0]

    def pipeline(self) -> list[Command]:
        form = self.chance.choices(range(6), self.mix.weights("form", 6))[0]
        if self.is_full:
            self.is_full = False
            return [self.cleanup()]
        if form == 0:
            return [["SET", self.key(), self.value()]]
        if form == 1:
            key, count = self.key("list"), 2 ** self.chance.randrange(14)
            return [["DEL", key], ["RPUSH", key, *[bytes(self.size() // count)] * count]]
        commands = [self.short_command() for _ in range(2 ** self.chance.randrange(6))]
        if form == 3:
            return [words for command in commands for words in (["MULTI"], command, ["EXEC"])]
        return [["MULTI"], *commands[:4], ["EXEC"]] if form == 2 else commands

    def crowd(self) -> list[list[Command]]:
        """Returns the requests of many connections that do the same to different keys."""
        first, count = self.short_command(), self.chance.randint(2, 32)
        if first[0] in ("SETBIT", "SETRANGE", "GET", "DUMP"):
            return [[[first[0], self.mix.key("string", number), *first[2:]]] for number in range(count)]
        return [[self.short_command()] for _ in range(count)]

    def send(self, node: Node) -> Iterator[str]:
        """Sends some requests, and yields the kind of each result."""
        self.mix = self.current_mix()
        if self.chance.random() < 0.05:
            yield from self.send_json(node)
        elif self.chance.random() < 0.05:
            yield from self.send_redis(node, self.crowd())
        else:
            yield from self.send_redis(node, [self.pipeline()])

    def send_json(self, node: Node) -> Iterator[str]:
        key, value = self.mix.key("string", 0), "x" * (self.size() // 2)
        read = self.chance.choice([{"type": "get", "key": key}, {"type": "scan", "prefix": key}])
        with node.json(120) as client:
            for request in ({"type": "put", "key": key, "value": value}, read):
                reply = client.ask(request)
                yield kind_of(f"JSON {reply['error']}") if "error" in reply else SERVED
                if CLOSING_ERROR in str(reply.get("error")):
                    return

    def send_redis(self, node: Node, pipelines: list[list[Command]]) -> Iterator[str]:
        with ExitStack() as stack:
            clients = [stack.enter_context(node.redis(120)) for _ in pipelines]
            counts = [client.send(pipeline) for client, pipeline in zip(clients, pipelines, strict=True)]
            if len(clients) == 1 and self.chance.random() < 0.1:
                time.sleep(self.chance.uniform(0, 5))
            # A connection that waited for all others to be read would count as paused.
            with ThreadPoolExecutor(len(clients)) as pool:
                for kinds in pool.map(self.read, clients, counts):
                    yield from kinds

    def read(self, client: RedisClient, count: int) -> list[str]:
        kinds = []
        for _ in range(count):
            reply = client.read()
            kinds.append(kind_of(reply.text.decode(errors="replace")) if reply.is_error else SERVED)
        self.is_full |= any(kind.startswith("OOM") for kind in kinds)
        return kinds
