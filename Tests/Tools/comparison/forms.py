"""Collections that grow past the limits of Redis's small encodings, with the reads that show their form and order."""

import random
from collections.abc import Iterator

# The command that adds, the one that removes, the pattern of a member, and the number of members that still fit.
KINDS = [
    ("HSET", "HDEL", "f{}", 512),
    ("SADD", "SREM", "{}", 512),
    ("SADD", "SREM", "{}", 128),
    ("SADD", "SREM", "m{}", 128),
    ("ZADD", "ZREM", "m{}", 128),
]
READS = {"HSET": ["HGETALL", "k"], "SADD": ["SMEMBERS", "k"], "ZADD": ["ZRANGE", "k", "0", "-1", "WITHSCORES"]}


def adding(command: str, members: list[str], source: random.Random) -> list[str]:
    words = [command, "k"]
    for member in members:
        number = str(source.randrange(-5, 5))
        words += {"HSET": [member, number], "ZADD": [number, member]}.get(command, [member])
    return words


def zeros(source: random.Random) -> Iterator[list[str]]:
    """Yields commands that show the sign of a zero, which only a large sorted set keeps."""

    def score() -> str:
        return source.choice(["-0", "-0", "-0", "0", "0", "-1", "inf"])

    fillers = {"small": ["f"], "long": ["x" * 65, "f"], "many": [f"m{number}" for number in range(129)]}
    for key, members in fillers.items():
        yield ["ZADD", key, *(word for member in members for word in ("1", member))]
        yield ["ZADD", key, "-1e-400", "a"]
        for member in "abcab":
            yield [*source.choice([["ZADD", key], ["ZADD", key, "INCR"], ["ZINCRBY", key]]), score(), member]
        for words in (["COPY", key, "k", "REPLACE"], ["ZDIFFSTORE", "k", "1", key]):
            yield from (words, ["ZMSCORE", "k", *"abc"])
    yield from (["ZRANGESTORE", "k", "long", "0", "-1"], ["ZMSCORE", "k", *"abc"])
    for rule in ("SUM", "MIN", "MAX"):
        inputs = ["2", *source.sample(list(fillers), 2), "WEIGHTS", score(), score(), "AGGREGATE", rule]
        yield from (["ZINTER", *inputs, "WITHSCORES"], ["ZUNIONSTORE", "k", *inputs], ["ZMSCORE", "k", *"abc"])


def commands(seed: int) -> Iterator[list[str]]:
    source = random.Random(seed)
    for add, remove, pattern, limit in KINDS:
        for size in (3, limit - 2):
            names = [pattern.format(number) for number in source.sample(range(-70_000, 70_000), size + 4)]
            later = [*names[size:], names[0], "x" * 64, "x" * 65]
            if source.random() < 0.5:
                source.shuffle(later)
            yield from (["DEL", "k"], adding(add, names[:size], source), [remove, "k", names[0]])
            for member in later:
                yield from (adding(add, [member], source), ["OBJECT", "ENCODING", "k"], READS[add])
    yield ["DEL", "k"]
    for _ in range(10):
        yield [source.choice(["LPUSH", "RPUSH"]), "k", *(f"m{source.random():.46f}" for _ in range(19))]
        yield from (["OBJECT", "ENCODING", "k"], ["LRANGE", "k", "0", "-1"])
    yield from zeros(source)
