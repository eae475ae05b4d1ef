"""Requests that came with version 0.7: collections as trees, backpressure, and the memory limit of a command."""

import json
import random

from harness.clients import Command
from harness.cluster import eventually

from . import large, level8
from .level8 import split
from .recorder import Recorder

TREE_READS = """HLEN h; HRANDFIELD h 3 WITHVALUES; HSCAN h 0 COUNT 5; SRANDMEMBER s 3; SRANDMEMBER s -3
    SSCAN s 0 COUNT 5; SINTERCARD 2 s t; SINTER s t; ZREVRANGE z 2 5; ZCOUNT z 5 (40
    ZREVRANGEBYSCORE z 30 -inf LIMIT 3 2; ZRANDMEMBER z 2
    LINDEX l 37; LRANGE l -3 -1; XREVRANGE x + - COUNT 2; XPENDING x g; MEMORY USAGE h; MEMORY USAGE s; MEMORY USAGE z
    MEMORY USAGE l; MEMORY USAGE x"""
TREE_CHANGES = """SPOP s; SPOP s 5; SUNIONSTORE su s t; SDIFFSTORE sd s t; SINTERSTORE si s t; ZUNIONSTORE zu 2 z s
    ZINTERSTORE zi 2 z t; ZRANGESTORE zr z 3 -3; ZREMRANGEBYSCORE z 10 30; ZREMRANGEBYRANK z 1 9; ZPOPMIN z 3
    LTRIM l 7 -9; RPOP l 4; LMOVE l l LEFT RIGHT; SORT s ALPHA LIMIT 0 9 STORE sorted; XTRIM x MAXLEN ~ 30
    XTRIM x MAXLEN 20; XAUTOCLAIM x g d 0 0 COUNT 7; COPY z zc; COPY x xc; RENAME zu renamed; UNLINK su"""


def trees(recorder: Recorder) -> None:
    """Each type as one record, as a tree of two levels and of three, and with members that exceed a page."""
    for count, length in ((140, 3), (600, 20), (2_500, 300), (60, 1_100), (40, 9_000)):
        recorder.namespace = f"tree-{count}-{length}"
        members = [str(number).rjust(length, "m") for number in range(count)]
        random.Random(count).shuffle(members)
        for start in range(0, count, 20):
            some = members[start : start + 20]
            pairs = [word for number, member in enumerate(some, start) for word in (number % 50, member)]
            entries: list[Command] = [["XADD", "x", start + 1 + offset, "f", 1] for offset in range(len(some))]
            fields = ["HSET", "h", *(word for member in some for word in (member, start))]
            recorder.together([fields, ["SADD", "s", *some], ["SADD", "t", some[0]], *entries])
            recorder.together([["ZADD", "z", *pairs], ["LPUSH" if start % 40 else "RPUSH", "l", *some]])
        recorder.each("XGROUP CREATE x g 0; XREADGROUP GROUP g c COUNT 16 STREAMS x >")
        recorder.each(f"XREADGROUP GROUP g c COUNT 17 STREAMS x >; {TREE_READS}")
        middle = members[count // 2]
        recorder.together([["LINSERT", "l", "AFTER", middle, "new"], ["LREM", "l", -1, middle], ["ZRANK", "z", middle]])
        recorder.together([["ZADD", "z", 99, middle], ["HSET", "h", middle, "v" * 5_000], ["SMOVE", "s", "t", middle]])
        recorder.each(f"{TREE_CHANGES}; {TREE_READS}")
        recorder.note_state()
        # Pages merge until one is left.
        for start in range(3, count, 200):
            gone = members[start : start + 200]
            recorder.together([["HDEL", "h", *gone], ["SREM", "s", *gone], ["ZREM", "z", *gone]])
        recorder.each(f"LTRIM l 0 1; XTRIM x MAXLEN 1; {TREE_READS}")


def undone_trees(recorder: Recorder) -> None:
    recorder.together(large.writes(1))
    recorder.configure("work-limit=20ms")
    recorder.together([*split(large.CHANGES.replace("\n", ";")), ["EVAL", "while true do end", 0]])
    recorder.configure("work-limit=5s")
    recorder.each(large.READS)


def stopped_pipelines(recorder: Recorder) -> None:
    """An entry ends at long replies, and after much work. The connection proposes the rest again."""
    recorder.each("SETRANGE long 600000 x")
    slow: Command = ["EVAL", "for i = 1, 1000000 do end", 0]
    for pipeline in (split("INCR n; GET long; GET long; INCR n; GET long; INCR n"), [slow, ["INCR", "n"], slow, slow]):
        recorder.client.pipeline(pipeline)
        recorder.collect_unanswered()
    recorder.each("GET n")


def postponed_writes(recorder: Recorder) -> None:
    """Short requests create so much data that later ones are postponed, tried within a small budget, and retried."""
    recorder.each("SETRANGE first 9000000 x")
    copies: list[Command] = [["COPY", "first", "copy", "REPLACE"], ["SETBIT", "bits", 1, 1], ["INCR", "n"]]
    with recorder.node.redis() as other:
        count = other.send(copies * 4)
        recorder.client.pipeline(copies * 4)
        for _ in range(count):
            other.read()
    recorder.collect_unanswered()
    recorder.each("GET n; DEL first copy")


def refused_puts(recorder: Recorder) -> None:
    """A plain put beyond a limit has an outcome of its own."""
    recorder.configure("work-memory-limit=1mb")
    recorder.json.ask({"type": "put", "key": "k", "value": "v" * 1_500_000})
    recorder.collect_unanswered()
    recorder.each("EXISTS k")


def ranked_reads(recorder: Recorder) -> None:
    """JSON reads between writes share the room for their answers."""
    recorder.each("SETRANGE long 300000 x")
    requests = [{"type": "incr", "key": "n"}, {"type": "get", "key": "long"}] * 4
    recorder.json.socket.sendall("".join(json.dumps(each) + "\n" for each in requests).encode())
    for _ in requests:
        recorder.json.read_line()
    recorder.collect_unanswered()


def held_at_level_8(recorder: Recorder) -> None:
    """Collections of level 8 that change while ticks convert them, and afterwards."""
    recorder.together(large.writes(1))
    level8.described_functions(recorder)
    recorder.note_state()
    recorder.node.environment.clear()
    recorder.restart()
    eventually("the level rises", lambda: recorder.node.status()["level"] >= 9)
    recorder.each(large.CHANGES)
    recorder.node.await_quiet_log()
    recorder.each(f"{large.READS}; FUNCTION LIST; ZREMRANGEBYRANK Z 5 500; SPOP S 3; LREM L 0 m5")


SCENES = [
    *level8.SCENES,
    trees,
    undone_trees,
    stopped_pipelines,
    postponed_writes,
    refused_puts,
    ranked_reads,
    held_at_level_8,
]
