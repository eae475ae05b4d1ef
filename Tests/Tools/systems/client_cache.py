"""redis-py's client-side cache, which relies on `CLIENT TRACKING`."""

from collections.abc import Iterator
from importlib import import_module

from .stage import Observation, Stage, settled

KEYS = [f"page:{number}" for number in range(20)]


def cache_reads(stage: Stage) -> Iterator[Observation]:
    """A client caches what it reads at one node, while another client writes at another node."""
    connect = import_module("redis").Redis
    cache = import_module("redis.cache").CacheConfig()
    with (
        connect("127.0.0.1", stage.ports[0]) as writer,
        connect("127.0.0.1", stage.ports[1]) as witness,
        connect("127.0.0.1", stage.ports[1], protocol=3, cache_config=cache, decode_responses=True) as reader,
    ):

        def pages() -> list[str | None]:
            return [reader.get(key) for key in KEYS]

        def count_misses() -> int:
            before = witness.info("commandstats")["cmdstat_get"]["calls"]
            pages()
            return int(witness.info("commandstats")["cmdstat_get"]["calls"] - before)

        def observe(moment: str) -> Iterator[Observation]:
            yield settled(f"values written {moment} the failover", pages, [moment] * len(KEYS))
            # A client that caches nothing would never be stale either.
            yield settled(f"misses of values written {moment} the failover", count_misses, 0)

        yield Observation("missing values", pages(), [None] * len(KEYS))
        writer.mset(dict.fromkeys(KEYS, "long before"))
        yield from observe("long before")
        writer.mset(dict.fromkeys(KEYS, "before"))
        yield from observe("before")

        def read_and_write(number: int) -> None:
            pages()
            writer.set(KEYS[number], "during")

        stage.through_failover(read_and_write, len(KEYS), threads=1)
        yield from observe("during")
        writer.mset(dict.fromkeys(KEYS, "after"))
        yield from observe("after")

        writer.delete(KEYS[0])
        yield settled("a deleted value", lambda: reader.get(KEYS[0]), None)
        # The reader caches the value again while it waits, so the expiry needs its own invalidation.
        writer.pexpire(KEYS[1], 500)
        yield settled("an expired value", lambda: reader.get(KEYS[1]), None)
        for name in ("Ada", "Bob"):
            writer.eval("redis.call('HSET', KEYS[1], 'name', ARGV[1])", 1, "user", name)
            yield settled("a hash that a script has changed", lambda: reader.hgetall("user"), {"name": name})
        writer.flushall()
        yield settled("values after a flush", pages, [None] * len(KEYS))
