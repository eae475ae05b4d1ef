"""Conversations that strain one connection. Debug builds of releases would take minutes, so the replies are stated."""

from collections.abc import Iterator, Sequence
from random import Random

from .conversation import Check, Exchange, Pace, Request, Step, Turn, command, commands


def equals(expected: str) -> Check:
    raw = expected.encode()
    return lambda exchange, _: None if exchange.reply.raw == raw else "the reply is wrong"


def counts(template: str) -> Check:
    """The first `#` stands for the number of times that the request has run."""

    def check(exchange: Exchange, earlier: Sequence[Exchange]) -> str | None:
        count = 1 + sum(former.request is exchange.request for former in earlier)
        return equals(template.replace("#", str(count), 1))(exchange, earlier)

    return check


def long_replies_in_transactions(source: Random) -> Iterator[Step]:
    value = source.randbytes(1 << 19).hex()
    end = command("EXEC", check=counts(f"*2\r\n:#\r\n${len(value)}\r\n{value}\r\n"))
    yield Turn(0, [command("SET long", value)])
    yield Turn(0, [*commands("MULTI; INCR n; GET long"), end] * 200, Pace.READS_SLOWLY)


def long_replies_between_writes(source: Random) -> Iterator[Step]:
    value = source.randbytes(1 << 19).hex()
    read = command("GET long", check=equals(f"${len(value)}\r\n{value}\r\n"))
    yield Turn(0, [command("SET long", value)])
    yield Turn(0, [command("INCR n", check=counts(":#\r\n")), read] * 200, Pace.READS_SLOWLY)


def long_json_replies(source: Random) -> Iterator[Step]:
    value = source.randbytes(200_000).hex()
    expected = f'{{"type":"get","data":{{"type":"get","key":"long","keep":true,"value":"{value}"}}}}\n'
    read = Request({"type": "get", "key": "long"}, check=equals(expected))
    write = Request({"type": "incr", "key": "n"}, check=counts('{"type":"incr","data":true,"value":#}\n'))
    yield Turn(0, [Request({"type": "put", "key": "long", "value": value})])
    yield Turn(0, [write, read] * 400, Pace.READS_SLOWLY)


def late_reader(source: Random) -> Iterator[Step]:
    key, value = source.randbytes(150).hex(), source.randbytes(150).hex()
    yield Turn(0, [command("SET", key, value)])
    yield Turn(0, [command("GET", key, check=equals(f"$300\r\n{value}\r\n"))] * 60_000, Pace.WRITES_ALL_FIRST)


def stalled_writer(source: Random) -> Iterator[Step]:
    write = command("SET k", source.randbytes(500).hex(), check=equals("+OK\r\n"))
    yield Turn(0, [command("PING"), write], Pace.STALLS)
