"""The wrong results of releases that later versions have corrected. Any other difference is a regression."""

import re
from collections.abc import Callable, Sequence
from dataclasses import dataclass

from ..replies import unequal_fields
from .results import Result

Relation = Callable[[Result, Result], bool]


@dataclass(frozen=True)
class Correction:
    # The last release with the wrong result.
    through: tuple[int, ...]
    reason: str
    # A pattern for the start of the request, and the relation between the release's result and today's.
    request: str
    relation: Relation
    # A pattern for an earlier request, without which the results would be equal.
    cause: str = ""
    # The data may differ from here on, so later replies can't be compared.
    diverges: bool = False


def fault(text: str) -> Relation:
    return lambda old, _: old.fault == text


def replies(former: bytes, current: bytes) -> Relation:
    return lambda old, new: bool(re.match(former, old.reply.raw, re.S) and re.match(current, new.reply.raw, re.S))


def rewritten(pattern: bytes, replacement: bytes | Callable[[re.Match[bytes]], bytes]) -> Relation:
    """The replies are equal once a pattern is replaced in both."""
    return lambda old, new: len({re.sub(pattern, replacement, each.reply.raw) for each in (old, new)}) == 1


def only_in(*fields: str) -> Relation:
    """Two replies to XINFO differ in no other field."""
    return lambda old, new: set(unequal_fields(old.essence, new.essence)) <= set(fields)


def has_more_consumers(old: Result, new: Result) -> bool:
    """The further consumers in XINFO CONSUMERS have no entries."""
    former, current = ({(each.items[1].text, each.items[3].text) for each in side.reply.items} for side in (old, new))
    return former < current and all(count == b"0" for _, count in current - former)


CONSUMERS = "a read or claim without entries created no consumer"
DELIVERIES = "deliveries were counted and dated unlike in Redis 7.4"
OTHER_NODES = "subscribers at other nodes weren't counted"
CLAIM = "XREADGROUP|XCLAIM|XAUTOCLAIM"
REDELIVERY = r"XREADGROUP .*STREAMS .* \d|XCLAIM .*(FORCE|TIME -)"
SAME_ENTRIES = rewritten(rb":\d+\r\n:\d+\r\n", b"")
SAME_NUMBERS = rewritten(
    rb"(?:\$\d+\r\n|,)(-?\d+(?:\.\d+)?(?:e[+-]\d+)?)\r\n", lambda match: b"%c%r;" % (match[0][0], float(match[1]))
)
NEW_REQUESTS = rewritten(b"config, (namespace, site, )?(clock, )?", b"")

CORRECTIONS = [
    Correction((0, 8), "the list of requests has grown", "{", NEW_REQUESTS),
    Correction((0, 7), "TIME overtook earlier requests", "TIME", fault("the clock stands still in a pipeline")),
    Correction((0, 7), "an offset missed a write", "ROLE|CLUSTER", fault("the offset stands still in a pipeline")),
    Correction((0, 6), "a read returned an expired key", "", fault("an expired value is returned")),
    Correction((0, 6), "a read saw the time of the last entry", "PTTL|EXEC|EVAL_RO", fault("a lifetime is too long")),
    Correction((0, 6), "a read saw the time of the last entry", "EVAL_RO", fault("the time is old")),
    Correction((0, 6), "read-only scripts drew the same numbers", "EVAL_RO", fault("random numbers repeat")),
    Correction((0, 5), "the scripts of a pipeline drew the same numbers", "EVAL ", fault("random numbers repeat")),
    Correction((0, 5), "scores had more digits than in Redis 7.4", "B?Z", SAME_NUMBERS),
    Correction(
        (0, 5),
        "an error had the words of Redis 7.0",
        "XREAD",
        rewritten(rb"^-ERR Unbalanced '?(\w+)'?", lambda match: match[1].lower()),
    ),
    Correction(
        (0, 5),
        "an error had the words of Redis 7.0",
        "XREADGROUP",
        replies(b"-ERR Invalid stream ID", rb"-ERR The \+ ID is meaningless"),
    ),
    Correction(
        (0, 5),
        "a wrong range went unnoticed without a string",
        "BITCOUNT|BITPOS",
        replies(rb":(0|-1)\r|-WRONGTYPE", b"-ERR (syntax error|value is not an integer)"),
    ),
    Correction(
        (0, 5),
        "a negative RETRYCOUNT was refused",
        r"XCLAIM .*RETRYCOUNT -\d",
        replies(b"-ERR Invalid RETRYCOUNT", rb"\*"),
        diverges=True,
    ),
    Correction((0, 5), OTHER_NODES, "PUBLISH|PUBSUB NUMPAT", replies(b":0", rb":1\r"), cause="PSUBSCRIBE"),
    Correction((0, 5), CONSUMERS, "XINFO (GROUPS|STREAM)", only_in("consumers"), cause=CLAIM),
    Correction((0, 5), CONSUMERS, "XINFO CONSUMERS", has_more_consumers, cause=CLAIM),
    Correction((0, 5), CONSUMERS, "XGROUP CREATECONSUMER", replies(b":1", b":0"), cause=CLAIM),
    Correction((0, 5), CONSUMERS, "listening", replies(b"", b".*:xgroup-createconsumer"), cause=CLAIM, diverges=True),
    Correction((0, 5), DELIVERIES, "XINFO STREAM", only_in("consumers", "pending"), cause=REDELIVERY),
    Correction((0, 5), DELIVERIES, "XPENDING", SAME_ENTRIES, cause=REDELIVERY),
]


def correction(version: str, old: Result, new: Result, earlier: Sequence[Result]) -> Correction | None:
    release = tuple(map(int, version.split(".")[:2]))
    for each in CORRECTIONS:
        if release <= each.through and re.match(each.request, new.request, re.S) and each.relation(old, new):
            if not each.cause or any(re.match(each.cause, result.request) for result in earlier):
                return each
    return None
