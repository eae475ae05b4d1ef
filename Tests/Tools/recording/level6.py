"""Requests that came with version 0.4: settings, limits that undo, eviction, expiring fields, large requests."""

import random
import time

from comparison import scripts as lua
from comparison.commands import Commands
from harness.clients import Command
from harness.cluster import eventually

from . import cases, level5, limits
from .recorder import Recorder

MEBIBYTE = 1 << 20


def generated_commands(recorder: Recorder) -> None:
    """The commands that are compared with Redis, in and outside of transactions."""
    source = Commands(seed=1, only="")
    for number in range(4_000):
        cases.run(recorder, [word.encode() for word in source.next()], is_alone=number % 2 == 0)


def generated_scripts(recorder: Recorder) -> None:
    """Every name that a script can reach, a few times."""
    source = random.Random(1)
    names = sorted(item.text.decode() for item in recorder.alone("EVAL", lua.NAMES, 0).items)
    for name in names * 3 + ["operators function"] * 40:
        path, kind = name.split()
        recorder.alone("EVAL", lua.body(path, kind, source), 0)


def settings(recorder: Recorder) -> None:
    """Both sides of the limit that each setting sets."""
    recorder.configure("work-limit=1ms")
    recorder.edge(lambda length: [*[["FLUSHDB"]] * 4, ["PUBLISH", "c", "m" * length]], 1, MEBIBYTE)
    for script in (
        "redis.call('set', 'undone', 1) while true do end",
        "while true do pcall(redis.call, 'incr', 'n') end",
        "return {err = 'ERR not executed, over a limit: x'}",
    ):
        recorder.together([["SET", "first", 1], ["EVAL", script, 0], ["SET", "last", 1]])
        recorder.alone("EVAL", script, 0)
    recorder.alone("SADD", "undone", *range(1_000))
    recorder.configure("work-limit=5s")
    recorder.run(*limits.many_keys(3_000))
    recorder.configure("work-limit=1ms")
    recorder.each("KEYS *; EXISTS first last undone n")
    recorder.configure("work-limit=5s reply-limit=4kb")
    recorder.edge(lambda length: [["SET", "a", "x" * length], ["GETDEL", "a"]], 1, 8_000)
    recorder.configure("reply-limit=8mb proto-max-bulk-len=1mb")
    recorder.edge(lambda offset: [["EVAL", f"return redis.pcall('setrange', 'a', {offset}, 'x')", 0]], 1, 2 * MEBIBYTE)
    recorder.configure("work-memory-limit=1mb")
    recorder.edge(lambda length: [["SET", "a", "x" * length], ["APPEND", "a", "y"]], 1, MEBIBYTE)
    recorder.edge(lambda length: [["SET", "a", "x" * length], ["BITOP", "OR", "b", *["a"] * 8]], 1, MEBIBYTE // 4)
    recorder.alone("EVAL", "local t = {} while true do t[#t + 1] = ('x'):rep(1000) end", 0)


def evictions(recorder: Recorder) -> None:
    def count() -> int:
        return int(recorder.client.call("DBSIZE").text)

    for policy in ("allkeys-lru", "volatile-ttl", "allkeys-random"):
        recorder.configure(f"maxmemory=0 maxmemory-policy={policy}")
        writes: list[Command] = [["SET", f"k{number}", "v" * 2_000, "EX", 10**9 + number] for number in range(200)]
        recorder.together([["FLUSHALL"], ["SADD", "big", *range(3_000)], ["EXPIRE", "big", 10**8], *writes])
        recorder.client.call("MGET", "k1", "k2")
        recorder.configure("maxmemory=200kb")
        eventually("keys are evicted", lambda: count() < 100)
    recorder.configure("maxmemory=0 maxmemory-policy=noeviction")
    recorder.note_state()


def full_node(recorder: Recorder) -> None:
    recorder.run("SET", "long", "x" * 10_000)
    recorder.configure("maxmemory=1kb")
    for script in (
        "return redis.pcall('set', 'a', 1)",
        "redis.call('del', 'none') return redis.call('set', 'a', 1)",
        "#!lua\nreturn 1",
        "#!lua flags=allow-oom\nreturn redis.call('set', 'b', 1)",
    ):
        recorder.alone("EVAL", script, 0)


def expiring_fields(recorder: Recorder) -> None:
    many = range(1_500)
    recorder.run("HSET", "many", *(word for number in many for word in (number, "v")))
    recorder.each(
        """HSET h a 1 b 2 c 3 d 4 e 5; HEXPIRE h 100000 FIELDS 2 a none; HPEXPIRE h 200000000 GT FIELDS 2 a b
        HEXPIREAT h 7258118400 NX FIELDS 2 a b; HPEXPIREAT h 7258118300000 LT FIELDS 2 b c; HEXPIRE h 5000 XX FIELDS 1 d
        HTTL h FIELDS 3 a d none; HPTTL h FIELDS 1 a; HEXPIRETIME h FIELDS 1 b; HPEXPIRETIME h FIELDS 1 b
        HPERSIST h FIELDS 3 a d none; HEXPIRE h 0 FIELDS 1 e; HINCRBY h b 1; HSET h c new; HTTL h FIELDS 2 b c
        HEXPIRE h -1 FIELDS 1 a; HEXPIRE h 1 FIELDS 2 a; HEXPIRE h 1 FIELDS 0 a; HEXPIRE h 1 ODD 1 a
        HEXPIRE h 99999999999999999 FIELDS 1 a; HTTL none FIELDS 1 a; COPY h copy; HDEL copy b; MEMORY USAGE h"""
    )
    recorder.run("RESTORE", "restored", 0, recorder.run("DUMP", "h").text)
    recorder.each("HPEXPIRETIME restored FIELDS 2 a b; HSET short a 1; OBJECT ENCODING h")
    recorder.together(
        [
            ["HPEXPIRE", "many", 1, "FIELDS", len(many) - 1, *many[1:]],
            ["HPEXPIRE", "h", 1, "FIELDS", 1, "a"],
            ["HPEXPIRE", "short", 1, "FIELDS", 1, "a"],
        ]
    )
    time.sleep(0.002)
    reads = "HGET h a; HLEN many; HGETALL h; HSETNX h a 2; HRANDFIELD many 2; HSCAN many 0; EXISTS short; DUMP h"
    recorder.together([line.split() for line in reads.split(";")])
    recorder.each(reads)


def large_requests(recorder: Recorder) -> None:
    """A command in parts, a transaction in bundles, and values that are read again and again."""
    recorder.alone("SET", "long", "x" * (3 * MEBIBYTE))
    recorder.together([["INCR", f"n{number % 50}"] for number in range(2_500)])
    recorder.together([["COPY", "long", number] for number in range(9)] + [["EXISTS", *range(9), "long", "long"]])
    recorder.each("FLUSHDB; SET a 1")
    removal: Command = ["EVAL", "return redis.call('del', 'c', 'd')", 0]
    recorder.together([["SET", "b", 1], ["FLUSHALL"], ["SET", "c", 1], removal])


def absent_keys(recorder: Recorder) -> None:
    """A watched key that is absent before and after a change."""

    def watch(change: str) -> None:
        with recorder.node.redis() as watcher:
            watcher.insist("WATCH", "w")
            recorder.each(change)
            reply = watcher.transaction([["INCR", "guarded"]])
        recorder.collect(lambda _: (b"2", reply.items[0].raw) if reply.items else (b"O", b"changed"))

    for change in ("SET w 1; DEL w", "SET other 1; DEL other", "SET w 1; FLUSHDB", "SET w 1; FLUSHALL"):
        watch(change)


def rare_charges(recorder: Recorder) -> None:
    """The charges that no other scene reaches."""
    recorder.each("SADD s b a; SORT s BY nosort STORE l")
    # An empty HyperLogLog in the sparse format of Redis.
    recorder.run("SET", "sparse", b"HYLL\1" + bytes(10) + b"\x80\x7f\xff")
    recorder.each("PFCOUNT sparse; PFADD sparse a")
    recorder.change_users("SETUSER", "app", "on", "nopass", "~*", "&other", "&news*", "+@all")
    recorder.change_users("SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all")
    recorder.json.insist({"type": "login", "user": "admin", "password": "secret"})
    recorder.client.insist("AUTH", "app", "any")
    recorder.run("PUBLISH", "news1", "m")


def held_level(recorder: Recorder) -> None:
    """At level 5, a script may return the text with which level 6 reports a limit."""
    recorder.together([["SET", "a", 1], ["EVAL", "return {err = 'ERR not executed, over a limit: x'}", 0]])
    recorder.alone("EVAL", "return redis.pcall('geoadd', 'g', 1, 1, 'a')", 0)


SCENES = [
    generated_commands,
    generated_scripts,
    settings,
    evictions,
    full_node,
    expiring_fields,
    large_requests,
    absent_keys,
    rare_charges,
    held_level,
    limits.large_mset,
    limits.bloom_filters,
    limits.odd_values,
    limits.scans,
    limits.reclaiming,
    limits.json_requests,
    level5.encodings,
    level5.sorted_sets,
    level5.sets_and_lists,
    level5.streams,
    level5.copies,
    level5.scripts,
    level5.users,
    level5.backups,
]
