"""Requests that came with version 0.3: large collections, scripts, functions, users, backups, and the work limit."""

import hashlib
from pathlib import Path

from harness.clients import Command, JSONClient, Word
from harness.cluster import Node, eventually

from .recorder import Recorder

# A folder below the node's working directory, so that a cluster restored from a backup writes nowhere else.
BACKUP_PLACE = "file:///proc/self/cwd/backups"
# Commands that take no time, and leave about 2 of the 134 million units of an entry.
SPENDING: list[Command] = [["FUNCTION", "FLUSH"]] * 126
LIBRARY = """#!lua name=shop
redis.register_function('add', function(keys, words) return redis.call('incrby', keys[1], words[1]) end)
redis.register_function{function_name = 'look', callback = function(keys) return redis.call('get', keys[1]) end,
  flags = {'no-writes', 'no-writes', 'allow-oom', 'allow-stale', 'no-cluster', 'allow-cross-slot-keys'}}"""


def work_limit(recorder: Recorder) -> None:
    recorder.edge(lambda length: [*SPENDING, *[["FLUSHDB"]] * 3, ["PUBLISH", "c", "m" * length]], 1, 1 << 20)
    for script in (
        "redis.call('set', 'undone', 1) while true do end",
        "while true do pcall(redis.call, 'incr', 'n') end",
    ):
        recorder.together([["SET", "first", 1], *SPENDING, ["EVAL", script, 0], ["SET", "last", 1]])
    recorder.together([*SPENDING, ["SADD", "undone", *range(1_000)]])
    recorder.run("MSET", "a", "a" * 3_000, "b", "b" * 3_000)
    recorder.each("LCS a b; EXISTS first last undone n; SADD s a; SRANDMEMBER s -2000000")


def longest_string(recorder: Recorder) -> None:
    recorder.run("SET", "long", "x" * (1 << 20))
    for _ in range(4):
        recorder.run("EVAL", "return redis.call('append', 'long', redis.call('get', 'long'))", 0)
    for _ in range(16):
        recorder.run("APPEND", "long", "x" * (1 << 20))
    recorder.each("APPEND long x; GET long; MGET long long; DEL long")
    for call in ("'setrange', 'long', 2 ^ 25, 'x'", "'setbit', 'long', 2 ^ 28, 1"):
        recorder.run("EVAL", f"return redis.pcall({call})", 0)


def pairs(first: int, end: int) -> list[Word]:
    return [word for number in range(first, end) for word in (number * 7 % 1_000, f"m{number}")]


def encodings(recorder: Recorder) -> None:
    """Collections on both sides of each size at which they change their form."""
    for count in (512, 513):
        recorder.run("HSET", f"h{count}", *(word for number in range(count) for word in (number, "v")))
        recorder.run("SADD", f"s{count}", *range(count))
        recorder.each(f"OBJECT ENCODING h{count}; OBJECT ENCODING s{count}")
    for count in (128, 129):
        recorder.run("ZADD", f"z{count}", *pairs(0, count))
        recorder.run("OBJECT", "ENCODING", f"z{count}")
    for length in (64, 65, 256, 257, 1_024, 1_025, 5_000):
        text = "x" * length
        recorder.each(
            f"""HSET hl{length} f {text} {text} v; OBJECT ENCODING hl{length}; ZADD zl{length} 1 {text} 1 {text}y
            OBJECT ENCODING zl{length}; ZRANK zl{length} {text}y; ZUNION 2 zl{length} z128; SADD sl{length} {text}
            SUNION sl{length} sl64; SORT sl{length} ALPHA; RPUSH ll {text}; ZRANGEBYLEX zl{length} [x +"""
        )
    recorder.each(
        """ZADD far 1e300 a 1.2345678901234567e-300 b 0.1 c inf d; ZRANGE far 0 -1 WITHSCORES; ZSCORE far a
        ZSCAN far 0; ZUNION 1 far WITHSCORES; ZRANDMEMBER far -9 WITHSCORES; ZPOPMIN far; ZINCRBY far 1e200 c"""
    )


def sorted_sets(recorder: Recorder) -> None:
    recorder.run("ZADD", "z", *pairs(0, 1_300))
    recorder.run("ZADD", "z", *(word for number in range(8) for word in (500, "l" * 300 + str(number))))
    recorder.each(
        """ZRANK z m700; ZREVRANK z m3; ZRANGE z 900 905 WITHSCORES; ZCOUNT z 100 900; ZINCRBY z 400 m5; ZSCAN z 0
        ZRANGE z 0 900 BYSCORE LIMIT 1100 3; ZREVRANGEBYSCORE z +inf -inf LIMIT 1030 2; ZRANDMEMBER z 3; ZPOPMAX z 3
        ZRANDMEMBER z -3 WITHSCORES; ZADD few 1 m1 2 m2 3 none; ZINTER 2 few z WITHSCORES; ZDIFF 2 few z
        ZINTERCARD 2 z few; ZRANGESTORE part z 10 40; MEMORY USAGE z"""
    )
    recorder.together([["ZINCRBY", "z", 1, f"m{number % 1_300}"] for number in range(0, 2_600, 100)])
    recorder.note_state()
    recorder.each("ZREMRANGEBYRANK z 100 700; ZREMRANGEBYSCORE z 0 30; ZRANK z m140; ZCARD z")
    recorder.together([*SPENDING, ["ZREMRANGEBYRANK", "z", 0, 400]])
    recorder.each("ZREMRANGEBYRANK z 5 -5; ZRANGE z 0 -1")


def sets_and_lists(recorder: Recorder) -> None:
    recorder.run("SADD", "s", *(f"m{number}" for number in range(1_025)))
    recorder.run("RPUSH", "l", *range(300))
    recorder.each(
        """SRANDMEMBER s 5; SRANDMEMBER s -5; SRANDMEMBER s 128; SRANDMEMBER s 127; SSCAN s 0 MATCH m1* COUNT 20
        SADD few m1 m2 x; SINTER s few; SDIFF few s; SINTERCARD 2 s few LIMIT 1; SPOP s; SRANDMEMBER s 2; SPOP s 3
        LINSERT l BEFORE 100 x; LINSERT l AFTER 250 y; LREM l 1 x; LREM l -1 y; LPOS l 280; LTRIM l 20 -20; LSET l 7 7
        SORT l DESC LIMIT 0 5; SORT l BY w* LIMIT 0 3 GET # GET # GET # GET # GET # GET a* GET h*->f; SORT l STORE o
        SORT_RO few ALPHA; HSET h a 1 b 2; HINCRBYFLOAT h a 1e300; HRANDFIELD h -5 WITHVALUES; HSCAN h 0 MATCH a*"""
    )
    recorder.run("DEL", "s", "l")
    recorder.note_state()


def streams(recorder: Recorder) -> None:
    recorder.together([["XADD", "s", f"{number}-1", "f", number] for number in range(1, 1_101)])
    recorder.run("XADD", "wide", "*", *range(40))
    recorder.each(
        """XGROUP CREATE s g 0; XREADGROUP GROUP g a COUNT 150 STREAMS s >; XREADGROUP GROUP g b COUNT 5 STREAMS s >
        XREADGROUP GROUP g a COUNT 3 STREAMS s 0; XACK s g 1-1 2-1; XPENDING s g; XPENDING s g IDLE 0 - + 3 b
        XDEL s 4-1; XAUTOCLAIM s g c 0 0 COUNT 10; XCLAIM s g b 0 20-1 JUSTID; XINFO STREAM s FULL COUNT 2
        XINFO GROUPS s; XINFO CONSUMERS s g; XINFO STREAM wide; XREAD STREAMS wide 0; XREAD BLOCK 1 STREAMS s $
        XGROUP CREATECONSUMER s g d; XGROUP SETID s g 100-1; XSETID wide 99999999999999-0; XRANGE wide - +"""
    )
    recorder.together([*SPENDING, ["XAUTOCLAIM", "s", "g", "d", 0, 0, "COUNT", 150]])
    recorder.note_state()
    recorder.each("XGROUP DELCONSUMER s g a; XTRIM s MAXLEN ~ 0; XLEN s; XGROUP CREATE s h $; XGROUP DESTROY s h")


def copies(recorder: Recorder) -> None:
    """Each kind of value, moved by each command that takes a value as a whole."""
    recorder.each(
        """SET string a; HSET hash a 1; SADD set a b; ZADD zset 1 a 2 b; RPUSH list a b; BF.ADD filter a; PFADD count a
        XADD stream 1-1 a b; XGROUP CREATE stream g 0; XREADGROUP GROUP g c STREAMS stream >"""
    )
    recorder.ask({"type": "put", "key": "json", "value": [1]})
    for key in ("string", "hash", "set", "zset", "list", "filter", "count", "stream", "json"):
        dump = recorder.run("DUMP", key).text
        recorder.run("RESTORE", f"{key}2", 7258118400000, dump, "ABSTTL")
        recorder.run("RESTORE", f"{key}2", 0, dump)
        recorder.run("RESTORE", f"{key}3", 0, dump[:-1] + b"?", "REPLACE")
        recorder.run("RESTORE", f"{key}3", 1, dump, "ABSTTL")
        recorder.each(f"COPY {key} {key}4; MOVE {key}4 3; RENAME {key} {key}5; MEMORY USAGE {key}5; TYPE {key}5")
    recorder.each("BF.MADD filter2 " + " ".join(map(str, range(120))))
    for name in ("FUNCTION", "MEMORY", "OBJECT", "SCRIPT", "XGROUP", "XINFO"):
        recorder.each(f"{name} HELP; {name} NONE")
    recorder.each("FUNCTION KILL; FUNCTION STATS; MEMORY DOCTOR; MEMORY PURGE")


def scripts(recorder: Recorder) -> None:
    for line in (Path(__file__).parent / "scripts.txt").read_text().splitlines():
        if line and not line.startswith("#"):
            recorder.run("EVAL", line, 1, "key", "word", 7)
    digest = hashlib.sha1(b"return ARGV[1]").hexdigest()
    recorder.run("SCRIPT", "LOAD", "return ARGV[1]")
    recorder.each(f"EVALSHA {digest} 0 a; EVALSHA_RO {digest} 0 b; SCRIPT EXISTS {digest} none; SCRIPT KILL")
    recorder.together([["EVAL", f"return {number % 10}", 0] for number in (0, 0, *range(12))])
    recorder.run("EVAL_RO", "#!lua flags=no-writes\nreturn redis.pcall('set', 'a', 1)", 0)
    recorder.run("EVAL_RO", "return redis.call('get', 'key')", 0)
    recorder.run("FUNCTION", "LOAD", LIBRARY)
    recorder.run("FUNCTION", "LOAD", "REPLACE", LIBRARY)
    recorder.each("FCALL add 1 n 5; FCALL_RO look 1 n; FCALL_RO add 1 n 1; FUNCTION LIST LIBRARYNAME s* WITHCODE")
    recorder.note_state()
    recorder.each("FUNCTION DELETE shop; SCRIPT FLUSH")
    # The 501st script displaces all others.
    first = recorder.together([["SCRIPT", "LOAD", f"return {number}"] for number in range(100)])[0].text
    for start in range(100, 500, 100):
        recorder.together([["SCRIPT", "LOAD", f"return {number}"] for number in range(start, start + 100)])
    recorder.together([["SCRIPT", "EXISTS", first], ["SCRIPT", "LOAD", "return 500"], ["SCRIPT", "EXISTS", first]])


def users(recorder: Recorder) -> None:
    recorder.change_users("SETUSER", "app", "on", ">secret", "~p", "~app:*", "%R~shared:*", "&news*", "+@all", "-keys")
    recorder.client.insist("AUTH", "app", "secret")
    recorder.change_users("SETUSER", "reader", "on", "nopass", "~*", "db=shop", "+@read", "+set")
    recorder.change_users("SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all")
    recorder.change_users("SETUSER", "gone", "off")
    recorder.change_users("DELUSER", "gone")
    recorder.each("SET app:a 1; GET shared:a; MSET app:b 1 app:c 2; PUBLISH news1 m; RPUSH app:l 2 1; SORT app:l")
    for call in ("'set', 'shared:a', 1", "'get', 'other'", "'keys', '*'", "'publish', 'c', 'm'", "'incr', 'app:a'"):
        recorder.run("EVAL", f"return {{redis.acl_check_cmd({call}), redis.pcall({call})}}", 0)
    recorder.run("EVAL", "return redis.pcall('sort', 'app:l', 'by', 'w*')", 0)
    recorder.json.insist({"type": "login", "user": "app", "password": "secret"})
    session = recorder.ask({"type": "session"})["session"]
    recorder.ask({"type": "incr", "key": "app:n", "session": session, "seq": 1})
    recorder.ask({"type": "incr", "key": "other"})
    recorder.json.insist({"type": "login", "user": "admin", "password": "secret"})
    recorder.ask({"type": "incr", "key": "app:n", "session": session, "seq": 2})


def back_up(node: Node, client: JSONClient, seconds: float = 60) -> None:
    """Makes a node write a backup."""
    (node.folder / "backups").mkdir()
    client.insist({"type": "backup", "action": "schedule", "to": BACKUP_PLACE, "every": 3_600, "copies": 3})
    eventually("a backup is complete", lambda: client.insist({"type": "backup"})["data"]["last"], seconds)


def backups(recorder: Recorder) -> None:
    recorder.each("SET a 1")
    back_up(recorder.node, recorder.json)
    recorder.note_state()
    recorder.json.insist({"type": "backup", "action": "off"})


def level_4(recorder: Recorder) -> None:
    """At this level, a script doesn't know the commands of the next one."""
    for call in ("'incr', 'n'", "'hset', 'h', 'f', 1", "'bitop', 'not', 'b', 'n'"):
        recorder.together([["EVAL", f"return redis.pcall({call})", 0]], probe=[["RANDOMKEY"]])


SCENES = [
    work_limit,
    longest_string,
    encodings,
    sorted_sets,
    sets_and_lists,
    streams,
    copies,
    scripts,
    users,
    backups,
    level_4,
]
