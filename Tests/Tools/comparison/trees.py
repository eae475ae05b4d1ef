"""Compares collections while they grow to trees of several levels, and shrink again."""

import random
import re
from collections.abc import Iterator
from dataclasses import dataclass

from harness.clients import RedisClient

from . import replies

# The steps in which a collection gets its members, and those in which it loses them.
STEPS = 8


@dataclass(frozen=True)
class Kind:
    """Patterns for the key `k`, between semicolons. `Generator.word` fills their slots."""

    # These two repeat their part in brackets for each member, or else all of themselves.
    add: str
    remove: str
    whole: str
    length: str
    others: str


SORTED_SET = Kind(
    "ZADD k [{score} {own}]",
    "ZREM k [{own}]",
    "ZRANGE k 0 -1 WITHSCORES",
    "ZCARD",
    """ZRANK k {member}; ZREVRANK k {member} WITHSCORE; ZMSCORE k {member} {member}; ZCOUNT k ({score} {score}; ZCARD k;
    ZRANGE k {ranks} WITHSCORES; ZREVRANGE k {ranks}; ZRANGEBYSCORE k {score} +inf LIMIT {offset} {few};
    ZREVRANGEBYSCORE k ({score} -inf LIMIT {offset} {few}; ZINCRBY k {score} {member}; ZADD k GT CH {score} {member};
    ZPOPMIN k {few}; ZPOPMAX k {few}; ZREMRANGEBYRANK k {ranks}; ZREMRANGEBYSCORE k {scores};
    ZRANGESTORE part k {ranks}; ZINTER 2 k part WITHSCORES; ZDIFF 2 part k""",
)
# With equal scores, the branches need whole members to tell their children apart.
DICTIONARY = Kind(
    "ZADD k [0 {own}]",
    SORTED_SET.remove,
    SORTED_SET.whole,
    SORTED_SET.length,
    """ZRANK k {member}; ZLEXCOUNT k [{member} ({member}; ZRANGEBYLEX k ({member} + LIMIT {few} {few};
    ZREVRANGEBYLEX k [{member} - LIMIT {offset} {few}; ZREMRANGEBYLEX k {names}; ZREMRANGEBYRANK k {ranks}""",
)
LIST = Kind(
    "{L|R}PUSH k [{own}]",
    "{L|R}POP k {batch} []",
    "LRANGE k 0 -1",
    "LLEN",
    """LINDEX k {rank}; LRANGE k {ranks}; LLEN k; LSET k {rank} {member}; LSET k {rank} twin; LREM k {-2|0|1} twin;
    LINSERT k {BEFORE|AFTER} {member} {member}; LINSERT k AFTER {member} twin; LREM k {-1|0|1} {member};
    LPOS k {member} RANK {1|-1} COUNT 0; LMOVE k k {LEFT|RIGHT} {LEFT|RIGHT}; LTRIM k {few} -{few}""",
)
STREAM = Kind(
    "XADD k {next} body {own}",
    "XDEL k [{number}]",
    "XRANGE k - +",
    "XLEN",
    """XRANGE k {id} + COUNT {few}; XREVRANGE k ({id} - COUNT {few}; XREAD COUNT {few} STREAMS k {id}; XLEN k;
    XDEL k {id} {id}; XTRIM k MINID {early}; XGROUP CREATE k g 0; XGROUP SETID k g {id};
    XREADGROUP GROUP g {ann|bob} COUNT {few} STREAMS k >; XREADGROUP GROUP g ann COUNT {few} STREAMS k 0;
    XACK k g {id} {id} {id}; XPENDING k g; XAUTOCLAIM k g bob 0 {id} COUNT {few}""",
)
HASH = Kind(
    "HSET k [{number} {own}]",
    "HDEL k [{number}]",
    "HGETALL k",
    "HLEN",
    """HMGET k {id} {id}; HSET k {id} {member}; HSETNX k {id} 1; HSET k {id} 2; HINCRBY k count{few} {few}; HLEN k;
    HSTRLEN k {id}; HEXISTS k {id}; HDEL k {id} count{few}; HEXPIRE k 90000 FIELDS 2 {id} {id};
    HPERSIST k FIELDS 2 {id} {id}""",
)
SET = Kind(
    "SADD k [{own}]",
    "SREM k [{own}]",
    "SMEMBERS k",
    "SCARD",
    """SMISMEMBER k {member} {member}; SCARD k; SADD part {member} {member}; SMOVE k part {member}; SINTER k part;
    SDIFF part k; SINTERCARD 2 k k; SREM k {member}""",
)
# Around the lengths at which a key or a value leaves its leaf.
LONG = [8, 1_015, 1_016, 1_024, 1_100, 1_100, 4_096, 4_097]
# Each has a number of members, and their lengths. The later hashes and sets outgrow their trees.
SHAPES = [
    (SORTED_SET, 5_000, [8, 30]),
    (SORTED_SET, 800, LONG),
    (DICTIONARY, 800, LONG),
    (LIST, 5_000, [8, 60]),
    (LIST, 800, LONG),
    (STREAM, 800, LONG),
    (HASH, 240, [900]),
    (HASH, 4_000, [8, 200]),
    (HASH, 400, [100] * 150 + [4_097]),
    (SET, 240, [900]),
    (SET, 4_000, [8, 200]),
    (SET, 400, [100] * 150 + [1_100]),
]


class Generator:
    def __init__(self, seed: int, kind: Kind, size: int, lengths: list[int]) -> None:
        self.random = random.Random(seed)
        self.kind = kind
        self.size = size
        self.lengths = lengths
        self.added = 0
        # The number of members at the start of this step, which keeps most ranks in range.
        self.count = 0

    def member(self, number: int) -> str:
        return f"{number:06}".rjust(self.lengths[number % len(self.lengths)], "x")

    def few(self) -> int:
        return self.random.randint(1, 3 + self.count // 60)

    def word(self, slot: str, number: int) -> object:
        pick = self.random.randint
        match slot:
            case "own" | "member":
                return self.member(number if slot == "own" else pick(1, self.size))
            case "number":
                return number
            case "next":
                self.added += 1
                return self.added
            case "id" | "score":
                return pick(1, self.size)
            case "early":
                return pick(1, self.size // 10)
            case "few":
                return self.few()
            case "batch":
                return self.count // 3
            case "rank" | "offset":
                return pick(-self.count if slot == "rank" else 0, self.count)
            case "ranks":
                return f"{(first := pick(-self.count, self.count))} {first + self.few()}"
            case "scores":
                return f"{(first := pick(1, self.size))} ({first + self.few()}"
            case "names":
                first = pick(1, self.size)
                return f"[{self.member(first)} ({self.member(first + self.few() * len(self.lengths))}"
            case _:
                return self.random.choice(slot.split("|"))

    def filled(self, pattern: str, number: int = 0) -> list[str]:
        return re.sub(r"\{(.*?)}", lambda slot: str(self.word(slot[1], number)), pattern).split()

    def for_each(self, pattern: str, numbers: list[int]) -> list[list[str]]:
        head, bracket, repeated = pattern.rstrip("]").partition("[")
        if not bracket:
            return [self.filled(pattern, number) for number in numbers]
        return [self.filled(head) + [word for number in numbers for word in self.filled(repeated, number)]]

    def commands(self, redis: RedisClient) -> Iterator[list[str]]:
        others = self.kind.others.split(";")
        whole = self.kind.whole.split()
        for pattern in self.kind.add, self.kind.remove:
            numbers = self.random.sample(range(1, self.size + 1), self.size)
            for step in range(STEPS):
                yield from self.for_each(pattern, numbers[step::STEPS])
                self.count = int(redis.insist(self.kind.length, "k").text)
                yield from map(self.filled, self.random.choices(others, k=len(others)))
                if step == STEPS // 2:
                    yield whole
            yield ["COPY", "k", "copy", "REPLACE"]
            yield [whole[0], "copy", *whole[2:]]


def shortened(text: str) -> str:
    return re.sub("x{20,}", lambda run: f"<{len(run[0])} x>", text)


def differences(redis: int, node: int, seed: int) -> Iterator[str]:
    with RedisClient(redis) as one, RedisClient(node) as other:
        for number, shape in enumerate(SHAPES):
            for client in one, other:
                client.pipeline([["HELLO", 2 + (seed + number) % 2], ["FLUSHALL"]])
            for step, words in enumerate(Generator(seed * len(SHAPES) + number, *shape).commands(one)):
                expected, found = one.call(*words), other.call(*words)
                if not replies.agree(words, expected, found, 0):
                    yield f"shape {number}, step {step}: {shortened(replies.contrast(words[:12], expected, found, 0))}"
                    # Different data would make later replies differ too.
                    break
