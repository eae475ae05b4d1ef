"""Requests that came with version 0.5: packed collections, commands of newer Redis, first settings, the stored log."""

from harness.clients import JSONClient
from harness.cluster import eventually

from . import level5, level6
from .recorder import Recorder


def packed_collections(recorder: Recorder) -> None:
    """Collections on both sides of each limit of packing, and their way back."""
    for count, length in ((3, 64), (3, 65), (128, 2), (129, 2), (128, 64), (512, 0), (513, 0)):
        members = [str(number).rjust(length, "m") for number in reversed(range(count))]
        pairs = [word for pair in enumerate(members) for word in pair]
        recorder.namespace = f"packed-{count}-{length}"
        recorder.together([["HSET", "h", *pairs], ["ZADD", "z", *pairs]])
        recorder.together([["SADD", "s", *members], ["RPUSH", "l", *members]])
        for _ in range(2):
            for key in "hszl":
                recorder.each(f"OBJECT ENCODING {key}; MEMORY USAGE {key}; COPY {key} copy-{key} REPLACE")
                recorder.run("RESTORE", f"restored-{key}", 0, recorder.run("DUMP", key).text, "REPLACE")
            recorder.each(
                """HGETALL h; HSCAN h 0 NOVALUES; HRANDFIELD h 2; SMEMBERS s; SSCAN s 0; ZSCAN z 0; LRANGE l 0 -1
                HSET h new 1; SADD s new; ZADD z 1.5 new; LPUSH l new; ZRANK z new WITHSCORE; ZREVRANK z new WITHSCORE
                HDEL h 0 1; SPOP s 2; ZPOPMIN z 2; LTRIM l 1 2"""
            )


def newer_commands(recorder: Recorder) -> None:
    recorder.each(
        """SET a 1; SET a 2 IFEQ 1; SET a 3 IFEQ 1 GET; SET a 3 IFNE 1; SET none 1 IFEQ 1; SET a 1 IFEQ 1 NX
        DELIFEQ a 1; DELIFEQ a 3; SET a 1; DELEX a IFNE 1; DELEX a IFEQ 1; DELEX a; DIGEST none
        HSETEX h EX 100000 FIELDS 2 a 1 b 2; HSETEX h FNX FIELDS 1 a 2; HSETEX h FXX KEEPTTL FIELDS 1 a 3
        HSETEX h PXAT 1 FIELDS 1 c 1; HSETEX h FIELDS 2 a 1; HGETEX h PERSIST FIELDS 2 a none; DIGEST h
        HGETEX h EXAT 7258118400 FIELDS 1 a; HGETEX h FIELDS 1 b; HGETDEL h FIELDS 2 b none; DELEX h IFEQ 1
        SADD s 1 2 3; SINTERCARD 2 s s LIMIT 1; ZADD y 0 a 1 b inf c; ZADD z -0 a; ZINTERCARD 2 y y LIMIT 1
        ZUNION 2 y z AGGREGATE MIN WITHSCORES; ZINTER 2 y z WEIGHTS -1 -1 WITHSCORES; ZADD z 1e-400 b
        ZADD y NX INCR -inf c"""
    )
    for length in (0, 3, 8, 16, 128, 240, 5_000):
        recorder.run("SET", "a", "x" * length)
        digest = recorder.run("DIGEST", "a").text
        recorder.together([["SET", "a", 1, "IFDNE", digest], ["DELEX", "a", "IFDEQ", digest]])
    recorder.together([["RPUSH", "l", " 2", "1"], ["SORT", "l"]])
    recorder.run("FUNCTION", "LOAD", "#!LUA NAME='quoted'\nserver.register_function('one', function() return 1 end)")
    for result in ("server.call('info')", "redis.REDIS_VERSION", "(function(...) return arg.n end)(1, 2)"):
        recorder.alone("EVAL", f"return {result}", 0)


def consumers(recorder: Recorder) -> None:
    """Pending entries by consumer, and the lag of a trimmed stream."""
    recorder.together([["XADD", "x", f"{number}-1", "f", number] for number in range(1, 301)])
    recorder.each("XGROUP CREATE x g 0; XREAD STREAMS x +")
    for change in (
        "XREADGROUP GROUP g a COUNT 100 STREAMS x >; XREADGROUP GROUP g b COUNT 50 STREAMS x >",
        "XACK x g 1-1 101-1; XCLAIM x g b 0 2-1; XAUTOCLAIM x g c 0 0 COUNT 5",
        "XTRIM x MAXLEN 100; XREADGROUP GROUP g b COUNT 3 STREAMS x 0",
        "XDEL x 250-1; XGROUP DELCONSUMER x g a; XREADGROUP GROUP g c COUNT 60 STREAMS x >",
    ):
        recorder.each(f"{change}; XINFO GROUPS x; XINFO CONSUMERS x g; XPENDING x g; XPENDING x g - + 3 b")
    recorder.each("XINFO STREAM x FULL COUNT 2; COPY x copy; XGROUP DESTROY x g")


def first_settings(recorder: Recorder) -> None:
    recorder.configure("redis-mode=standalone maxmemory-policy=volatile-ttl")
    recorder.node.arguments += ["--maxmemory", "1gb", "--maxmemory-policy", "allkeys-lru"]
    recorder.restart()
    eventually("the limit is set", lambda: b"1073741824" in recorder.client.call("CONFIG", "GET", "maxmemory").raw)
    recorder.collect(lambda _: (b"-", b""))


def await_stored_log(client: JSONClient) -> None:
    index = client.insist({"type": "status"})["commit"]
    eventually("the log is stored", lambda: client.insist({"type": "backup"})["data"]["log"]["index"] >= index, 180)


def stored_log(recorder: Recorder) -> None:
    """The notes of a stored log, also after most of the data has gone."""
    recorder.together([["SET", number, "v" * 2_000] for number in range(1_000)])
    level5.back_up(recorder.node, recorder.json)
    recorder.each("FLUSHALL; SET a 1")
    await_stored_log(recorder.json)


def held_at_level_6(recorder: Recorder) -> None:
    """Collections and groups of level 6 that go on at level 7."""
    work = """HSET h b 1 a 2; SADD s 2 1; ZADD z 1 a; RPUSH l a; XADD x * f v; XGROUP CREATE x g 0
        XREADGROUP GROUP g c STREAMS x >; XINFO CONSUMERS x g; HGETALL h; OBJECT ENCODING h; SET a 1 IFEQ 1"""
    recorder.each(work)
    recorder.node.environment.clear()
    recorder.restart()
    eventually("the level rises", lambda: recorder.node.status()["level"] > 6)
    recorder.each(work)


SCENES = [*level6.SCENES, packed_collections, newer_commands, consumers, first_settings, stored_log, held_at_level_6]
