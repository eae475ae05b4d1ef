"""The data of the benchmarks."""

import random
from collections.abc import Iterator

from harness.clients import encoded


def commands(size: int) -> Iterator[list[bytes]]:
    """One command for each key: strings of 1 KiB, and every tenth key a collection of 20 members of 100 bytes."""
    draw, number = random.Random(1), 0
    while size > 0:
        number += 1
        name = b"SET" if number % 10 else (b"HSET", b"RPUSH", b"SADD", b"ZADD")[number // 10 % 4]
        words = [draw.randbytes(1_024)] if name == b"SET" else [draw.randbytes(100) for _ in range(20)]
        if name in (b"HSET", b"ZADD"):
            words = [word for index, member in enumerate(words) for word in (encoded(index), member)]
        size -= sum(map(len, words))
        yield [name, b"key:%d" % number, *words]
