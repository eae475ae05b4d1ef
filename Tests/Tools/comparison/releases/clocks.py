"""Conversations whose replies are judged by the client's own clock."""

import re
from collections.abc import Iterator, Sequence
from random import Random

from .conversation import Check, Exchange, Idle, Outage, Request, Step, Turn, command, commands

LIFETIME = 1_000
SLOW_SCRIPT = "for i = 1, 5000000 do end"
# The time of the log may run a tenth faster or slower while it adjusts, and nodes learn it with a delay.
RATE, DELAY = 0.1, 0.2


def is_expired(exchange: Exchange, _: Sequence[Exchange]) -> str | None:
    if exchange.reply.is_error or b'"error"' in exchange.reply.raw:
        return "a read fails"
    return "an expired value is returned" if b"outdated" in exchange.reply.raw else None


def has_aged(exchange: Exchange, earlier: Sequence[Exchange]) -> str | None:
    """Checks the PTTL of the key that the first request has set."""
    age = LIFETIME - int((exchange.reply.items or [exchange.reply])[0].text) / 1000
    if age > (exchange.received - earlier[0].sent) * (1 + RATE) + DELAY:
        return "a lifetime is too short"
    return "a lifetime is too long" if age < (exchange.sent - earlier[0].received) * (1 - RATE) - DELAY else None


def is_now(exchange: Exchange, _: Sequence[Exchange]) -> str | None:
    seconds, microseconds = (int(item.text) for item in exchange.reply.items)
    if (now := seconds + microseconds / 1e6) > exchange.received + 1:
        return "the time is ahead"
    return "the time is old" if now < exchange.sent - 1 else None


def is_fresh(exchange: Exchange, earlier: Sequence[Exchange]) -> str | None:
    return "random numbers repeat" if any(former.reply == exchange.reply for former in earlier) else None


def reading(exchange: Exchange) -> float:
    """Returns the time in seconds that a reply to TIME or INFO shows, also in a transaction."""
    reply = exchange.reply.items[0] if len(exchange.reply.items) == 1 else exchange.reply
    if found := re.search(rb"server_time_usec:(\d+)", reply.raw):
        return int(found[1]) / 1e6
    return int(reply.items[0].text) + int(reply.items[1].text) / 1e6


def covers_script(exchange: Exchange, earlier: Sequence[Exchange]) -> str | None:
    """Checks that most of the latest script's duration lies between this reading and the one before it."""
    script = next(each for each in reversed(earlier) if SLOW_SCRIPT in each.request.content)
    former = next(each for each in reversed(earlier) if each.request.check is is_any)
    elapsed = script.received - max(script.sent, reading(former))
    return "the clock stands still in a pipeline" if reading(exchange) - reading(former) < elapsed / 2 else None


def has_advanced(exchange: Exchange, earlier: Sequence[Exchange]) -> str | None:
    """Checks that the offset of ROLE or CLUSTER SHARDS has grown since the reply before the latest write."""
    offsets = (re.findall(rb"(?:offset|master)\r\n:(\d+)", each.reply.raw)[0] for each in (earlier[-2], exchange))
    former, current = map(int, offsets)
    return "the offset stands still in a pipeline" if current <= former else None


def is_any(_: Exchange, __: Sequence[Exchange]) -> str | None:
    """Accepts a reply that a later check judges."""
    return None


def forms(text: str, check: Check) -> list[list[Request]]:
    """Returns a read alone, in a transaction, and in a script. None of them writes, which would set the clock."""
    return [
        [command(text, check=check)],
        [*commands(f"MULTI; {text}"), command("EXEC", check=check)],
        [command("EVAL_RO", "return redis.call(unpack(ARGV))", "0", *text.split(), check=check)],
    ]


def expiry_in_outages(source: Random) -> Iterator[Step]:
    """Only the first read after an outage comes before the leader's next entry, so each gets an outage of its own."""
    reads = forms(source.choice(["GET k", "MGET none k", "HGETALL h"]), is_expired)
    reads.append([Request({"type": source.choice(["get", "scan"]), "key": "k"}, check=is_expired)])
    for number, requests in enumerate(reads, 1):
        client = 3 * number + source.randrange(3)
        yield Turn(0, commands("MULTI; SET k outdated PX 300; HSETEX h PX 300 FIELDS 1 f outdated; EXEC"))
        yield from (Outage(client, 3), Turn(client, requests))


def lifetimes(source: Random) -> Iterator[Step]:
    yield Turn(0, [command(f"SET k v EX {LIFETIME}")])
    for requests in source.sample(forms("PTTL k", has_aged), 3):
        yield from (Turn(0, [command("INCR n")]), Idle(0.42), Turn(source.randrange(3), requests))


def idle_scripts(source: Random) -> Iterator[Step]:
    client = source.randrange(3)
    yield Idle(2)
    for name in ("EVAL_RO", "EVAL"):
        draw = command(name, "return {math.random(2^30), math.random(2^30)}", "0", check=is_fresh)
        yield Turn(client, [command(name, "return redis.call('time')", "0", check=is_now), draw, draw])


def readings_in_pipelines(source: Random) -> Iterator[Step]:
    """A reply that shows the time or the log's position must not be made before the requests ahead of it have run."""
    for name, reader in (("EVAL", "TIME"), ("EVAL_RO", "TIME"), ("EVAL_RO", "INFO server"), ("EVAL_RO", "EXEC")):
        opening = commands("MULTI") + commands("TIME") if reader == "EXEC" else []
        first, second = (command(reader, check=check) for check in (is_any, covers_script))
        yield Turn(source.randrange(3), [*opening, first, command(name, SLOW_SCRIPT, "0"), *opening, second])
    for reader in ("ROLE", "CLUSTER SHARDS"):
        first, second = (command(reader, check=check) for check in (is_any, has_advanced))
        yield Turn(source.randrange(3), [first, command("INCR n"), second])
