"""Requests that came with version 0.8: settings of namespaces, LFU, buckets, work by pages, and provisioning."""

import random
from collections.abc import Iterable, Sequence
from functools import partial

from harness.clients import Command, Word
from harness.cluster import eventually

from . import large, level5, level9
from .level8 import split
from .recorder import Recorder

DRAWS = """SRANDMEMBER s; SRANDMEMBER s 5; SRANDMEMBER s -20; SRANDMEMBER s 700; SPOP s; SPOP s 4
    HRANDFIELD h; HRANDFIELD h 5 WITHVALUES; HRANDFIELD h -20; ZRANDMEMBER z; ZRANDMEMBER z -20 WITHSCORES"""


def in_script(words: Command) -> Command:
    return ["EVAL", "return redis.pcall(unpack(ARGV))", 0, *words]


def fields(members: Iterable[Word], value: Word) -> list[Word]:
    return [word for member in members for word in (member, value)]


def scores(members: Iterable[Word]) -> list[Word]:
    return [word for number, member in enumerate(members) for word in (number * 7_919 % 10_007, member)]


def fill(recorder: Recorder, members: Sequence[str]) -> None:
    """Adds the members to the hash `h`, the set `s` and the sorted set `z`."""
    recorder.together([["HSET", "h", *fields(members, "v")], ["SADD", "s", *members], ["ZADD", "z", *scores(members)]])


def key_count(recorder: Recorder) -> int:
    recorder.client.insist("SELECT", recorder.namespace)
    return int(recorder.client.call("DBSIZE").text)


def namespace_limits(recorder: Recorder) -> None:
    """A namespace is measured, becomes full, and has its own limits on work and replies."""
    recorder.namespace = "shop"
    recorder.together([["SET", number, "v" * 100] for number in range(1_500)])
    recorder.configure("maxmemory=250kb maxmemory-policy=noeviction", "shop")
    recorder.node.await_quiet_log()
    recorder.alone("SET", "long", "x" * 200_000)
    for words in split("SET a 1; LPUSH l a; GETDEL 1; RENAME 2 b; MOVE 3 1"):
        recorder.alone(*words)
        recorder.alone(*in_script(words))
    recorder.alone("EVAL", "redis.call('del', 4) return redis.call('set', 'a', 1)", 0)
    recorder.alone("EVAL", "redis.call('select', 1) return redis.call('set', 'a', 1)", 0)
    recorder.note_state()
    recorder.configure("maxmemory=0 work-limit=1ms reply-limit=4kb", "shop")
    recorder.edge(lambda length: [["SET", "a", "x" * length], ["GETDEL", "a"]], 1, 8_000)
    recorder.together([["SET", "undone", 1], ["EVAL", "while true do end", 0]])
    slow: Command = ["EVAL", "for i = 1, 100000 do end", 0]
    recorder.namespace = "other"
    recorder.together([slow])
    recorder.together([["SELECT", "shop"], ["INCR", "n"], ["SELECT", "other"], slow])
    recorder.json.insist({"type": "config", "namespace": "shop", "value": {"work-limit": None, "reply-limit": None}})
    recorder.collect(lambda _: (b"2", b"+OK\r\n"))
    recorder.namespace = "shop"
    recorder.together([slow])


def namespace_evictions(recorder: Recorder) -> None:
    """Each policy in a namespace, and then the LFU policies for the cluster. Reads are counted through the log."""
    writes: list[Command] = [["SET", f"k{number}", "v" * 2_000, "EX", 10**9 + number] for number in range(100)]
    policies = ("allkeys-lfu", "volatile-lfu", "allkeys-lru", "volatile-ttl", "allkeys-random")
    for policy, namespace in [*((policy, policy) for policy in policies), *((policy, None) for policy in policies[:2])]:
        recorder.namespace = namespace or 0
        recorder.configure(f"maxmemory-policy={policy}", namespace)
        recorder.together([["FLUSHALL"], ["SADD", "big", *range(1_000)], *writes])
        recorder.client.insist("SELECT", recorder.namespace)
        for _ in range(10):
            recorder.client.pipeline([["MGET", "k1", "k2"]] * 30)
            recorder.each("GETEX k3")
        recorder.each("OBJECT FREQ k1; OBJECT IDLETIME k1")
        recorder.configure("maxmemory=100kb", namespace)
        eventually("keys are evicted", lambda: key_count(recorder) < 50)
        recorder.configure("maxmemory=0", namespace)


def more_databases(recorder: Recorder) -> None:
    for count in (16, 64):
        recorder.configure(f"databases={count}")
        recorder.each("SET a 1; COPY a b DB 63; MOVE a 40; COPY a b DB 64")
        recorder.run(*in_script(["SELECT", 63]))


def flushed_namespaces(recorder: Recorder) -> None:
    """Ticks remove the expiries and the long strings of a flushed namespace, and a WATCH elsewhere survives."""
    recorder.each("SET kept 1 EX 1000000000")
    recorder.namespace = 1
    recorder.together([["SET", number, 1, "EX", 10**9 + number] for number in range(1_800)])
    recorder.together([["SET", "long", "x" * 70_000], ["SADD", "s", *range(2_000)]])
    with recorder.node.redis() as watcher:
        watcher.insist("WATCH", "absent")
        recorder.each("FLUSHDB")
        reply = watcher.transaction([["INCR", "guarded"]])
    recorder.collect(lambda _: (b"2", reply.items[0].raw) if reply.items else (b"O", b"changed"))
    recorder.each("SET 7 again; DBSIZE; TTL 7")
    recorder.node.await_quiet_log()


def buckets(recorder: Recorder) -> None:
    """Members on both sides of the length that a bucket takes. Buckets split, and merge until one is left."""
    members = [str(number).rjust((4, 30, 120, 121, 127, 128, 129)[number % 7], "m") for number in range(700)]
    fill(recorder, members)
    recorder.together([["HSET", "h", *fields(members[:70], "v" * 99)], ["HSET", "h", *fields(members[:35], "")]])
    recorder.run("HPEXPIREAT", "h", 7_258_118_400_000, "FIELDS", 7, *members[70:77])
    recorder.each(f"{DRAWS}; HSCAN h 0; SSCAN s 0; ZSCAN z 0; MEMORY USAGE h; MEMORY USAGE s; MEMORY USAGE z")
    recorder.note_state()
    for start in range(3, 700, 100):
        gone = members[start : start + 100]
        recorder.together([["HDEL", "h", *gone], ["SREM", "s", *gone], ["ZREM", "z", *gone]])
    recorder.each(f"HGETALL h; SMEMBERS s; ZRANGE z 0 -1; {DRAWS}")


def draws_after_scans(recorder: Recorder) -> None:
    """Removing what half of a scan has returned leaves a gap among the hashes of the members."""
    for length in (4, 140):
        recorder.namespace = f"gap-{length}"
        fill(recorder, [str(number).rjust(length, "m") for number in range(1_600)])
        for key, scan, remove, step in ("s", "SSCAN", "SREM", 1), ("h", "HSCAN", "HDEL", 2), ("z", "ZSCAN", "ZREM", 2):
            found = recorder.run(scan, key, 0, "COUNT", 800).items[1].items[::step]
            recorder.run(remove, key, *(member.text for member in found[:800]))
        recorder.each(DRAWS)
        recorder.together([in_script(words) for words in split(DRAWS.replace("\n", ";"))])
        recorder.together([["SRANDMEMBER", "s"], ["SPOP", "s"]] * 20)
        for words in split("SPOP s; SPOP s 3; SPOP s 500"):
            recorder.alone(*words)


def whole_pages(recorder: Recorder) -> None:
    """Commands that copy, store, restore or remove many members."""
    recorder.together(large.writes(1))
    for key in "HSZLX":
        recorder.run("RESTORE", f"restored{key}", 0, recorder.run("DUMP", key).text)
        recorder.each(f"COPY {key} copied{key}")
    recorder.each(
        """SUNIONSTORE u S I; SINTERSTORE i S u; SDIFFSTORE d u S; SINTERCARD 2 S u; ZUNIONSTORE zu 2 Z S
        ZINTERSTORE zi 2 Z S; ZINTERCARD 2 Z zu; ZDIFFSTORE zd 2 zu I; ZRANGESTORE zr Z 100 1400; SORT I STORE sorted
        ZREMRANGEBYRANK Z 10 1400; ZREMRANGEBYSCORE zu 5 450; ZPOPMIN zi 1200; LTRIM L 1300 -5; LPOP sorted 1200
        XTRIM X MAXLEN 10; XGROUP DELCONSUMER X g c1; XGROUP DESTROY copiedX g; UNLINK copiedH copiedZ"""
    )
    recorder.note_state()
    recorder.node.await_quiet_log()


def long_strings(recorder: Recorder) -> None:
    """Strings on both sides of the length from which they are apart from their keys."""
    for length in (65_000, 65_536, 200_000):
        recorder.namespace = f"long-{length}"
        recorder.run("SET", "s", ("0123456" * length)[:length])
        recorder.each(
            """EXPIRE s 1000000000; PERSIST s; RENAME s t; COPY t u; MOVE u 1; MEMORY USAGE t; DIGEST t; DELIFEQ t 0
            BITPOS t 1 9000; BITFIELD t GET u8 8 INCRBY u8 400000 1; APPEND t x; GETRANGE t -5 -1; SET t short"""
        )


def trimmed_streams(recorder: Recorder) -> None:
    """Approximate trimming, with entries that share a page and entries that fill one, and with each kind of limit."""
    for length, count in ((5, 400), (500, 250), (5_000, 120)):
        for number, rule in enumerate(("MAXLEN ~ 100", "MAXLEN ~ 100 LIMIT 50", "MAXLEN ~ 9 LIMIT 0", "MINID ~ 90")):
            key, value = f"x-{length}-{number}", "v" * length
            recorder.together([["XADD", key, *rule.split(), entry, "f", value] for entry in range(1, count + 1)])
            recorder.each(
                f"""XLEN {key}; XTRIM {key} MAXLEN ~ 5 LIMIT 1; XTRIM {key} MINID ~ 110 LIMIT 50
                XTRIM {key} MAXLEN ~ 5 LIMIT 100; XTRIM {key} MAXLEN ~ 0; XLEN {key}"""
            )


def unsorted_ranges(recorder: Recorder) -> None:
    """SORT without an order, on each type that it takes, in and outside of scripts."""
    for count in (20, 600):
        recorder.namespace = f"nosort-{count}"
        members = [f"m{number}" for number in range(count)]
        fill(recorder, members)
        recorder.together([["RPUSH", "l", *members], ["MSET", "wm1", "one", "wm2", "two"]])
        for key in "zls":
            for rest in ("0 10", "15 10 DESC", "900 1", "1 3 GET # GET w*", "2 5 STORE r"):
                words = f"SORT {key} BY nosort LIMIT {rest}".split()
                recorder.alone(*words)
                recorder.alone(*in_script(words))
            recorder.run(*in_script(["SORT_RO", key, "BY", "nosort"]))


def scattered_changes(recorder: Recorder) -> None:
    """Commands for members all over a collection, from sizes that exceed `work-memory-limit` to one that fits."""
    members = [f"member-{number:029}" for number in range(8_000)]
    random.Random(10).shuffle(members)
    fill(recorder, members[:5_000])
    recorder.configure("work-memory-limit=1mb")
    for command in ("ZADD z", "HSET h", "SADD s", "ZREM z", "HDEL h", "SREM s"):
        for count in (3_000, 2_000, 1_500, 1_000, 500):
            some = members[-count:]
            words = {"ZADD z": scores(some), "HSET h": fields(some, "v" * 40)}.get(command, list(some))
            if not recorder.alone(*command.split(), *words).is_error:
                break
    recorder.each("ZCARD z; HLEN h; SCARD s")
    recorder.edge(lambda count: [["HSET", "new", *fields(range(count), "v" * 100)]], 1, 8_000)


def taken_jobs(recorder: Recorder) -> None:
    """Taking and moving long elements creates no data, so the whole pipeline runs in one entry."""
    recorder.run("EVAL", "for i = 1, 12 do redis.call('rpush', 'jobs', ('x'):rep(2^20)) end", 0)
    take: Command = ["EVAL", "return #redis.call('lmove', 'jobs', 'active', 'left', 'right')", 0]
    recorder.client.pipeline([take, ["LTRIM", "active", 1, 0]] * 12)
    recorder.collect_unanswered()
    recorder.each("EXISTS jobs active")


def provisioning(recorder: Recorder) -> None:
    """The record of what a file declares, through a change and a return to the first value."""
    file = recorder.node.folder / "cluster.conf"
    (recorder.node.folder / "app.password").write_text("secret\n")
    recorder.node.arguments += ["--provision", str(file)]

    def has_applied(known: int) -> bool:
        return "the cluster matches" in recorder.node.log[known:]

    for limit in ("1gb", "2gb", "1gb"):
        file.write_text(
            f"""config set maxmemory {limit}
            config set reply-limit 8mb --namespace shop
            user add app --role admin --password-file app.password
            """
        )
        recorder.node.stop()
        known = len(recorder.node.log)
        recorder.node.start()
        eventually("the file is applied", partial(has_applied, known))
        recorder.node.await_quiet_log()
        recorder.collect_unanswered()
    recorder.connect()
    recorder.json.insist({"type": "login", "user": "app", "password": "secret"})


def confined_users(recorder: Recorder) -> None:
    """A user of one namespace loads, replaces and removes the functions and scripts that all namespaces share."""
    recorder.run("FUNCTION", "LOAD", level5.LIBRARY)
    recorder.change_users("SETUSER", "app", "on", "nopass", "~*", "&*", "db=shop", "db=probe", "+@all")
    recorder.change_users("SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all")
    recorder.json.insist({"type": "login", "user": "admin", "password": "secret"})
    recorder.client.insist("AUTH", "app", "any")
    recorder.namespace = "shop"
    own = "#!lua name=own\nredis.register_function('away', function() return redis.pcall('select', 1) end)"
    commands: list[Command] = [
        ["FUNCTION", "LOAD", own],
        ["FUNCTION", "LOAD", "REPLACE", level5.LIBRARY.replace("incrby", "decrby")],
        ["SCRIPT", "LOAD", "return 1"],
        *split("FCALL add 1 n 2; FCALL away 0; FUNCTION LIST; FUNCTION DELETE shop; FUNCTION FLUSH; SCRIPT FLUSH"),
        *(in_script(words) for words in split("SET a 1; COPY a b DB 1; MOVE a 1; FLUSHALL; PUBLISH c m; FLUSHDB")),
    ]
    for words in commands:
        recorder.alone(*words)
    for words in commands:
        recorder.together([words])


def backup_commands(recorder: Recorder) -> None:
    """Only a connection answers these, but from level 10 on, scripts know their names."""
    for name in ("save", "bgsave", "lastsave"):
        recorder.alone(*in_script([name]))
        recorder.alone("EVAL", "return redis.acl_check_cmd(ARGV[1])", 0, name)


def held_at_level_9(recorder: Recorder) -> None:
    """Collections and long strings of level 9 that change while ticks fill their buckets, and afterwards."""
    recorder.together([*large.writes(1), ["SET", "long", "x" * 70_000]])
    backup_commands(recorder)
    recorder.note_state()
    recorder.node.environment.clear()
    recorder.restart()
    eventually("the level rises", lambda: recorder.node.status()["level"] >= 10)
    recorder.each(large.CHANGES)
    recorder.node.await_quiet_log()
    recorder.each(f"{large.READS}; EXPIRE long 1000000000; RENAME long moved; SPOP S 3; ZREMRANGEBYRANK Z 5 500")


SCENES = [
    *level9.SCENES,
    namespace_limits,
    namespace_evictions,
    more_databases,
    flushed_namespaces,
    buckets,
    draws_after_scans,
    whole_pages,
    long_strings,
    trimmed_streams,
    unsorted_ranges,
    scattered_changes,
    taken_jobs,
    provisioning,
    confined_users,
    backup_commands,
    held_at_level_9,
]
