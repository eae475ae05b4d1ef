"""The data sets of the sweep. Of two collections, half of the members are in both."""

from collections.abc import Callable, Iterator
from dataclasses import dataclass

from harness.clients import Command, Word

LIBRARY = """#!lua name=sweep
redis.register_function{function_name='echo', callback=function(keys, args) return args[1] end, flags={'no-writes'}}"""


def adding(start: Command, size: int, words: Callable[[int], Command], first: int = 0) -> Iterator[Command]:
    """Yields commands that add `size` members, a thousand at a time."""
    for low in range(first, first + size, 1_000):
        numbers = range(low, min(low + 1_000, first + size))
        yield [*start, *(word for number in numbers for word in words(number))]


def member(number: int) -> list[Word]:
    return [f"member:{number}"]


def strings(size: int) -> Iterator[Command]:
    yield ["MSET", "string", "v" * size, "other", "w" * size, "short", "text " * 20]


def keys(size: int) -> Iterator[Command]:
    yield from adding(["MSET"], size, lambda number: [f"key:{number}", number])
    yield ["FUNCTION", "LOAD", "REPLACE", LIBRARY]


def lists(size: int) -> Iterator[Command]:
    yield from adding(["RPUSH", "list"], size, member)


def sets(size: int) -> Iterator[Command]:
    yield from adding(["SADD", "set"], size, member)
    yield from adding(["SADD", "other"], size, member, size // 2)
    yield from adding(["SADD", "few"], 10, member)


def hashes(size: int) -> Iterator[Command]:
    yield from adding(["HSET", "hash"], size, lambda number: [*member(number), number])


def sorted_sets(size: int) -> Iterator[Command]:
    yield from adding(["ZADD", "scores"], size, lambda number: [number, *member(number)])
    yield from adding(["ZADD", "other"], size, lambda number: [number, *member(number)], size // 2)
    yield from adding(["ZADD", "names"], size, lambda number: [0, *member(number)])


def places(size: int) -> Iterator[Command]:
    """A grid, whose density doesn't depend on the size."""

    def place(number: int) -> Command:
        return [f"{10 + number % 500 / 100}", f"{50 + number // 500 / 100}", *member(number)]

    yield from adding(["GEOADD", "places"], size, place)


def streams(size: int) -> Iterator[Command]:
    """All entries are pending in the group `busy`."""
    for number in range(size):
        yield ["XADD", "stream", f"{number}-1", "a", number]
    for group in ("busy", "idle"):
        yield ["XGROUP", "CREATE", "stream", group, 0]
    for _ in range(0, size, 1_000):
        yield ["XREADGROUP", "GROUP", "busy", "worker", "COUNT", 1_000, "STREAMS", "stream", ">"]


def sketches(size: int) -> Iterator[Command]:
    yield from adding(["PFADD", "count"], size, member)
    yield from adding(["PFADD", "other"], size, member, size // 2)
    yield from adding(["BF.MADD", "filter"], size, member)


def documents(size: int) -> Iterator[Command]:
    """A document whose size is in its array `long`."""
    yield ["JSON.SET", "doc", "$", f'{{"n":1,"b":true,"s":"","a":[1],"o":{{"x":1}},"long":{list(range(size))}}}']


def messages(size: int) -> Iterator[Command]:
    yield ["SET", "key", "1"]


@dataclass(frozen=True)
class DataSet:
    commands: Callable[[int], Iterator[Command]]
    first_key: str
    # Whether its size is in bytes, instead of members.
    is_text: bool = False


DATA_SETS = {
    "strings": DataSet(strings, "string", is_text=True),
    "keys": DataSet(keys, "key:0"),
    "lists": DataSet(lists, "list"),
    "sets": DataSet(sets, "set"),
    "hashes": DataSet(hashes, "hash"),
    "sorted sets": DataSet(sorted_sets, "scores"),
    "places": DataSet(places, "places"),
    "streams": DataSet(streams, "stream"),
    "sketches": DataSet(sketches, "count"),
    "documents": DataSet(documents, "doc"),
    "messages": DataSet(messages, "key", is_text=True),
}
