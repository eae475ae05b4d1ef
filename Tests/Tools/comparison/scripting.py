"""What surrounds the body of a script: numbers as text, commands that may block, stored scripts and functions."""

import hashlib
import math
import random
from collections.abc import Iterator

from harness.clients import Command, RedisClient

ECHO = "local r = {} for i, n in ipairs(ARGV) do r[i] = {redis.call('echo', n * 1), {double = n * 1}} end return r"
BLOCKING = """BLPOP l 0; BRPOP l 0; BLMOVE l m LEFT LEFT 0; BRPOPLPUSH l m 0; BLMPOP 0 1 l LEFT; BZPOPMIN z 0;
BZPOPMAX z 0; BZMPOP 0 1 z MIN; XREAD BLOCK 0 STREAMS s 0; XREAD BLOCK 0 STREAMS s $; XREAD STREAMS block 0; BLPOP s 0;
XREADGROUP GROUP g c BLOCK 0 STREAMS s >; WAIT 1 0; WAIT x 0; WAITAOF 0 1 0; BLPOP l -1"""


def numbers(source: random.Random) -> Iterator[Command]:
    for _ in range(10):
        values = [math.ldexp(source.choice([1, source.uniform(-1, 1)]), source.randint(-1000, 1023)) for _ in range(20)]
        values += [float(f"{source.randrange(10**digits)}e{source.randint(-20, 12)}") for digits in range(1, 19)]
        texts = [repr(value) for value in values]
        yield ["ZADD", "z", *(word for place, text in enumerate(texts) for word in (text, place))]
        yield ["ZRANGE", "z", 0, -1, "WITHSCORES"]
        yield ["ZSCAN", "z", 0]
        yield ["ZPOPMIN", "z", 99]
        yield ["EVAL", ECHO, 0, "-0", "inf", "1e23", "5e-324", 2**62, -(2**62), 2**63, *texts]
        yield ["ZINCRBY", "large", texts[-1], "m" * 70]
        yield ["ZSCAN", "large", 0]


def blocking() -> Iterator[Command]:
    yield ["XGROUP", "CREATE", "s", "g", 0, "MKSTREAM"]
    for _ in ("empty", "filled"):
        for line in BLOCKING.split(";"):
            yield ["EVAL", "return {redis.pcall(unpack(ARGV))}", 0, *line.split()]
        yield ["RPUSH", "l", *"abcde"]
        yield ["ZADD", "z", "0.1", "a", "1.1", "b"]
        yield ["XADD", "s", "1-*", "f", "v"]


def eviction(source: random.Random) -> Iterator[Command]:
    digests = [hashlib.sha1(b"return %d" % number).hexdigest() for number in range(530)]
    for number in range(len(digests)):
        yield ["SCRIPT", "LOAD", f"return {number}"] if number < 5 else ["EVAL", f"return {number}", 0]
        if number > 100 and number % 20 == 0:
            yield ["EVALSHA", source.choice(digests[:50]), 0]
    yield ["SCRIPT", "EXISTS", *digests]
    yield ["EVALSHA", "0" * 40, -1]
    yield ["SCRIPT", "LOAD", "#!c\nreturn 1"]


def functions(source: random.Random) -> Iterator[Command]:
    names, libraries = ["go", "Go", "GO", "stop"], ["lib", "Lib"]
    for number in range(30):
        text = f"redis.register_function('{source.choice(names)}', function() return {number} end)"
        yield ["FUNCTION", "LOAD", "REPLACE", f"#!lua name={source.choice(libraries)}\n{text}"]
        yield ["FCALL", source.choice(names), 0]
    yield ["FUNCTION", "DELETE", "lib"]
    yield ["FUNCTION", "LIST", "LIBRARYNAME", "lI*"]


def differences(redis: int, node: int, seed: int) -> Iterator[str]:
    source = random.Random(seed)
    clear: list[Command] = [["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"]]
    with RedisClient(redis) as reference, RedisClient(node) as ours:
        for version, further in ((2, eviction), (3, functions)):
            for client in (reference, ours):
                client.insist("HELLO", version)
            for command in [*clear, *numbers(source), *blocking(), *further(source), *clear]:
                expected, found = reference.call(*command).raw, ours.call(*command).raw
                if expected != found:
                    yield f"RESP{version}, {command}: Redis {expected!r}, node {found!r}"
