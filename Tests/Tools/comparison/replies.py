"""The parts of replies that two correct servers agree on. Everything that isn't named here is compared byte by byte."""

import re
from collections.abc import Sequence
from dataclasses import dataclass

from harness.clients import Reply

from .commands import FIRST_DATE

# These have the order of a hash table, which differs between two starts of Redis.
UNORDERED = {"KEYS", "SMEMBERS", "SUNION", "SINTER", "SDIFF", "HKEYS", "HVALS", "SPOP", "ACL CAT", "PUBSUB CHANNELS"}
# The reads whose order is defined after all, if all of their keys have one of these encodings.
SMALL = {b"listpack", b"listpackex", b"intset"}
ORDERED_IN = dict.fromkeys(["HGETALL", "HKEYS", "HVALS", "HSCAN", "SMEMBERS", "SINTER", "SSCAN", "ZSCAN"], SMALL)
ORDERED_IN |= dict.fromkeys(["SUNION", "SDIFF"], {b"intset"})
# The replies of which only the type counts, each with the reason.
ONLY_TYPE = {
    "DUMP": "a value has many valid dumps, so each server restores that of the other instead",
    "CLIENT ID": "each server numbers its own connections",
    "MEMORY USAGE": "the servers store values differently",
    "OBJECT IDLETIME": "a read changes nothing on a node, so no key is ever idle",
    "OBJECT REFCOUNT": "Redis shares small integers between keys",
}
# The same for the fields of HELLO and XINFO.
ONLY_TYPE_OF_FIELD = {
    b"id": "each server numbers its own connections",
    b"version": "a node reports no patch release",
    b"modules": "Redis 8 and Valkey have built-in modules",
    b"radix-tree-keys": "a node has no such tree",
    b"radix-tree-nodes": "a node has no such tree",
}
# The fields of XINFO that came with Redis 8.6 and 8.8.
LATER_FIELDS = re.compile(rb"idmp-(duration|maxsize)|[pi]ids-(tracked|added|duplicates)|nacked-count")
TIME_FIELDS = {b"idle", b"inactive", b"seen-time", b"active-time"}


@dataclass(eq=False, repr=False)
class Time:
    """A time that equals all others within `slack`. It prints the same in every run."""

    value: float
    slack: float

    def __eq__(self, other: object) -> bool:
        return isinstance(other, Time) and abs(self.value - other.value) <= self.slack

    def __repr__(self) -> str:
        return "time"


def time(reply: Reply, slack: float) -> object:
    """A negative number is no time, but a code."""
    return Time(int(reply.text), slack) if re.fullmatch(rb":\d+\r\n", reply.raw) else reply.raw


def lifetime(name: str, reply: Reply, slack: float) -> object:
    if reply.items:
        return [lifetime(name, item, slack) for item in reply.items]
    has_milliseconds = name.startswith(("P", "HP"))
    first_date = FIRST_DATE * (1000 if has_milliseconds else 1)
    if name.endswith("TIME") and reply.text.isdigit() and int(reply.text) >= first_date:
        # The client has chosen this date, so no clock has a part in it.
        return reply.raw
    return time(reply, slack if has_milliseconds else slack // 1000 + 1)


def groups(items: Sequence[Reply], size: int) -> list[list[bytes]]:
    return sorted([item.raw for item in items[start : start + size]] for start in range(0, len(items), size))


def pending(reply: Reply, slack: float) -> object:
    """Each pending entry ends with its time and its number of deliveries."""
    entries = (entry.items for entry in reply.items)
    return [([item.raw for item in names], time(moment, slack), count.raw) for *names, moment, count in entries]


def described(reply: Reply, slack: float, name: bytes = b"") -> object:
    """Reads nested names and values."""
    if name in ONLY_TYPE_OF_FIELD:
        return reply.raw[:1]
    if name in TIME_FIELDS:
        return time(reply, slack)
    if not reply.items or name == b"entries":
        return reply.raw
    if name == b"pending":
        return pending(reply, slack)
    names = [b"", *(item.text for item in reply.items)]
    return reply.raw[:1], [described(item, slack, name) for name, item in zip(names, reply.items, strict=False)]


def without_later_fields(reply: Reply) -> Reply:
    """Returns a reply to XINFO as a server before Redis 8.6 gives it."""
    if not reply.items or not LATER_FIELDS.search(reply.raw):
        return reply
    names = [b"", *(item.text for item in reply.items)]
    items = [
        without_later_fields(item)
        for name, item in zip(names, reply.items, strict=False)
        if not LATER_FIELDS.fullmatch(name) and not LATER_FIELDS.fullmatch(item.text)
    ]
    head = b"%s%d\r\n" % (reply.raw[:1], len(items) // (2 if reply.raw.startswith(b"%") else 1))
    return Reply(head + b"".join(item.raw for item in items), items=tuple(items))


def aligned(words: Sequence[str], one: Reply, other: Reply) -> tuple[Reply, Reply]:
    """Leaves out the fields that the first server is too old for."""
    is_older = words[0] == "XINFO" and not LATER_FIELDS.search(one.raw)
    return one, without_later_fields(other) if is_older else other


def claimed(reply: Reply, slack: float) -> object:
    """With CLAIM, each entry of XREADGROUP has its idle time in the third place."""
    if len(reply.items) == 4 and reply.items[2].raw.startswith(b":"):
        entry, fields, idle, count = reply.items
        return entry.raw, fields.raw, time(idle, slack), count.raw
    return (reply.raw[:1], [claimed(item, slack) for item in reply.items]) if reply.items else reply.raw


def essence(words: Sequence[str], reply: Reply, slack: float = 0) -> object:
    """Returns what must be equal. Times may differ by `slack` milliseconds."""
    names = {words[0], " ".join(words[:2])}
    if names & ONLY_TYPE.keys() and re.match(rb"[$:]\d", reply.raw):
        return reply.raw[:1]
    if re.fullmatch("H?P?(TTL|EXPIRETIME)", words[0]):
        return lifetime(words[0], reply, slack)
    if words[0] == "XADD" and "*" in words and (match := re.fullmatch(rb"([0-8]\d+)-0", reply.text)):
        return Time(int(match[1]), slack)
    if not reply.items:
        return reply.raw
    if words[0] == "TIME":
        seconds, microseconds = (int(item.text) for item in reply.items)
        return [item.raw[:1] for item in reply.items], Time(seconds * 1000 + microseconds / 1000, slack)
    if names & UNORDERED or words[0] == "HGETALL":
        return reply.raw[:1], groups(reply.items, 2 if words[0] == "HGETALL" else 1)
    if words[0].endswith("SCAN"):
        has_pairs = words[0] in ("HSCAN", "ZSCAN") and not {"NOVALUES", "NOSCORES"} & set(words)
        return reply.items[0].raw, groups(reply.items[1].items, 2 if has_pairs else 1)
    if words[0] == "XREADGROUP" and "CLAIM" in words:
        return claimed(reply, slack)
    if words[0] in ("XINFO", "HELLO"):
        return described(reply, slack)
    return pending(reply, slack) if words[0] == "XPENDING" and len(words) > 3 else reply.raw


def agree(words: Sequence[str], redis: Reply, node: Reply, slack: float) -> bool:
    redis, node = aligned(words, redis, node)
    return redis.raw == node.raw or essence(words, redis, slack) == essence(words, node, slack)


def unequal_fields(redis: object, node: object, name: str = "") -> list[str]:
    """Returns the names of the fields in which two results of `described` differ."""
    if redis == node:
        return []
    if not (isinstance(redis, tuple) and isinstance(node, tuple) and len(redis[1]) == len(node[1])):
        return [name]
    names = [name, *(item.split()[-1].decode() if isinstance(item, bytes) else name for item in redis[1])]
    return sorted({found for each in zip(redis[1], node[1], names, strict=False) for found in unequal_fields(*each)})


def contrast(words: Sequence[str], redis: Reply, node: Reply, slack: float) -> str:
    """Describes a difference. For XINFO, it names all fields that differ, so that a listed one can't hide another."""
    fields = ""
    redis, node = aligned(words, redis, node)
    if words[0] == "XINFO" and redis.items and node.items:
        fields = f" in {' and '.join(unequal_fields(described(redis, slack), described(node, slack)))}"
    return f"{' '.join(words)!r}{fields}: Redis {redis.raw!r}, node {node.raw!r}"
