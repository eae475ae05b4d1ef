"""Requests that came with version 0.6: pages, shared steps, replies of Redis 7.4, checked backups, corrected time."""

import hashlib
import json

from comparison.commands import ComparedCommands
from harness.calendars import Calendar
from harness.clients import JSON, Command
from harness.cluster import eventually

from . import cases, large, level5, level7
from .entries import RUN
from .recorder import Recorder, outcome

DESCRIBED = """#!lua name=Described
redis.register_function{function_name = 'Told', callback = function() return 1 end, description = 'returns one'}
redis.register_function('untold', function() return 2 end)"""


def split(text: str) -> list[Command]:
    return [line.split() for line in text.split(";")]


def rare_commands(recorder: Recorder) -> None:
    source = ComparedCommands(seed=8, only="", has_newer=True)
    for number in range(2_000):
        cases.run(recorder, [word.encode() for word in source.next()], is_alone=number % 2 == 0)


def added_commands(recorder: Recorder) -> None:
    recorder.each(
        """BF.INSERT f NOCREATE ITEMS a; BF.INSERT f CAPACITY 2 ERROR 0.01 EXPANSION 3 ITEMS a b c a; BF.CARD f
        BF.INSERT g CAPACITY 1 NONSCALING ITEMS a b; BF.INSERT h ERROR 2 ITEMS a; BF.CARD none
        OBJECT HELP; XINFO HELP; XGROUP HELP; SCRIPT HELP; FUNCTION HELP; MEMORY HELP"""
    )
    for mode in ("", "KEEPREF", "DELREF", "ACKED"):
        recorder.namespace = f"mode-{mode}"
        recorder.together([["XADD", "x", number, "f", "v"] for number in range(1, 6)])
        recorder.each(
            f"""XGROUP CREATE x g 0; XGROUP CREATE x h 0; XREADGROUP GROUP g c STREAMS x >
            XREADGROUP GROUP h c COUNT 3 STREAMS x >; XACK x h 1; XACKDEL x g {mode} IDS 3 1 2 9
            XDELEX x {mode} IDS 3 3 5 9; XDELEX none {mode} IDS 1 1; XDELEX x IDS 2 1; XINFO STREAM x FULL"""
        )


def paged_values(recorder: Recorder) -> None:
    """Each change of a part, on both sides of the length from which a value gets pages."""
    changes = ["APPEND s tail", "SETRANGE s 8190 across", "SETBIT s 900000 1", "BITFIELD s INCRBY u16 32760 9"]
    for length in (16_384, 16_385, 50_000):
        for number, change in enumerate(changes):
            recorder.namespace = f"paged-{length}-{number}"
            recorder.run("SET", "s", ("0123456" * length)[:length], "EX", 10**9)
            recorder.alone(*change.split())
            recorder.each(
                f"""MEMORY USAGE s; {change}; STRLEN s; GETRANGE s 8000 8300; GETBIT s 900000; BITCOUNT s 1 -2
                BITPOS s 1 9000; DIGEST s; COPY s copy; BITOP NOT inverse s; RENAME s t; TTL t"""
            )
    recorder.run("RESTORE", "restored", 0, recorder.run("DUMP", "t").text)
    recorder.each("BF.RESERVE f 0.001 50000; BF.ADD f a; BF.MADD f b c; BF.MEXISTS f a z; BF.INFO f; COPY f g")
    recorder.note_state()
    recorder.configure("work-limit=1ms")
    recorder.together([["APPEND", "t", "undone"], ["EVAL", "while true do end", 0]])
    recorder.configure("work-limit=5s")
    recorder.each("GET t; MOVE t 1; APPEND copy x; SET copy short; APPEND inverse x; GETDEL inverse; DEL f")


def counted_indexes(recorder: Recorder) -> None:
    """Long keys, whose expiries are half of the data."""
    recorder.together([["SET", f"{number:0400}", 1, "EX", 10**9 + number] for number in range(300)])
    recorder.note_state()
    recorder.configure("maxmemory-policy=volatile-ttl maxmemory=200kb")
    eventually("keys are evicted", lambda: int(recorder.client.call("DBSIZE").text) < 300)
    recorder.configure("maxmemory=0")


def passing_memory(recorder: Recorder) -> None:
    recorder.configure("work-memory-limit=1mb")
    script = "local held = ('x'):rep(ARGV[1]) return select('#', held:byte(1, 7000))"
    recorder.edge(lambda length: [["EVAL", script, 0, length]], 7_000, 1 << 20)


def shared_steps(recorder: Recorder) -> None:
    """Pipelines that become one entry. There, the mark of a transaction has the reply of MULTI."""
    draw = "EVAL return(math.random(2^30)) 0"
    for text in (
        "MULTI; INCR a; GET a; EXEC; GET a; MULTI; LPUSH a x; INCR b; EXEC; INCR a",
        f"{draw}; {draw}; MULTI; {draw}; {draw}; EXEC",
        "RPUSH q a b; BLPOP q 0; MULTI; BLPOP none 0; EXEC; BLPOP q 0; INCR a",
    ):
        pairs = zip(split(text), recorder.client.pipeline(split(text)), strict=True)
        replies = [item for words, reply in pairs for item in (reply.items if words == ["EXEC"] else [reply])]
        recorder.collect_each([(b"3", b"".join(reply.raw for reply in replies if reply.text != b"QUEUED"))])
    # The step ends at the command that has to wait, or at the transaction that is undone.
    recorder.client.pipeline(split("INCR a; BLPOP none 0.01; INCR a; XREAD BLOCK 10 STREAMS none 0; INCR a"))
    recorder.collect_unanswered()
    recorder.configure("work-limit=1ms")
    recorder.client.pipeline([*split("INCR a; MULTI; INCR b"), ["EVAL", "while true do end", 0], ["EXEC"]])
    recorder.collect_unanswered()
    recorder.each("MGET a b")


def add_users(recorder: Recorder, rules: str) -> None:
    recorder.change_users("SETUSER", "app", "on", "nopass", *rules.split())
    recorder.change_users("SETUSER", "admin", "on", ">secret", "~*", "&*", "+@all")
    recorder.json.insist({"type": "login", "user": "admin", "password": "secret"})


def lost_rights(recorder: Recorder) -> None:
    """Transactions wait behind a blocking command, while their user loses a right."""
    add_users(recorder, "~* +@all")
    recorder.client.insist("AUTH", "admin", "secret")
    with recorder.node.redis() as client:
        client.insist("AUTH", "app", "any")
        count = client.send(split("INCR a; BLPOP q 0; MULTI; INCR a; SET b 1; EXEC; INCR c"))
        client.read()
        recorder.client.insist("ACL", "SETUSER", "app", "-set")
        recorder.client.insist("RPUSH", "q", 1)
        for _ in range(count - 1):
            client.read()
    recorder.collect_unanswered()
    recorder.each("MGET a b c")


def key_patterns(recorder: Recorder) -> None:
    add_users(recorder, "%R~r* %W~w* ~none +@all -debug -xdel")
    recorder.client.insist("AUTH", "app", "any")
    calls = """LPUSH wl a; LPOP wl; HSET wh f 1; HEXISTS wh f; HGET wh f; XADD wx 1 f v; ZADD wz INCR 1 a; LLEN wl
        ; LLEN r; SUNIONSTORE ws r; COPY r wc; SET r 1; SET w 1 GET; XDELEX wx IDS 1 1; PUBLISH c m; ZUNIONSTORE"""
    for words in split(calls):
        for function in ("pcall", "acl_check_cmd"):
            recorder.alone("EVAL", f"return redis.{function}(unpack(ARGV))", 0, *words)


def logged_reads(recorder: Recorder) -> None:
    """Each kind of JSON read between writes. Its outcome has three parts, which no client sees as such."""
    recorder.each("HSET h f 1")
    reads: list[JSON] = [
        {"type": "get", "key": "n"},
        {"type": "get", "key": "h", "version": True, "ttl": True},
        {"type": "scan", "to": "z", "limit": 1},
        {"type": "namespaces"},
    ]
    for read in reads:
        write = {"type": "incr", "key": "n"}
        recorder.json.socket.sendall("".join(json.dumps(each) + "\n" for each in (write, read, write)).encode())
        first, _, last = (json.loads(recorder.json.read_line()) for _ in range(3))
        outcomes = outcome(first, RUN), "3 replies", outcome(last, RUN)
        recorder.collect_each([(b"O", text.encode()) for text in outcomes])


def corrected_commands(recorder: Recorder) -> None:
    recorder.together([["XADD", "x", number, "f", "v"] for number in range(1, 6)])
    recorder.each(
        """ZADD z 1.1 a 1e17 b 1e-7 c 3e20 d -0 e; ZRANGE z 0 -1 WITHSCORES; ZINCRBY z 0.1 a; OBJECT HELP
        BITCOUNT none 1; BITCOUNT none a b; BITPOS none 1 a; XGROUP CREATE x g 0; XREAD STREAMS x y 0
        XREADGROUP GROUP g a COUNT 2 STREAMS x >; XREADGROUP GROUP g a STREAMS x 0; XREADGROUP GROUP g a STREAMS x +
        XGROUP CREATECONSUMER x g a; XPENDING x g - + 9; XCLAIM x g b 0 1 IDLE 99999999999999; XCLAIM x g b 0 2 TIME -1
        XPENDING x g - + 9; XCLAIM x g b 0 1 RETRYCOUNT -1; XCLAIM x g c 99999999999999 3 FORCE; XCLAIM x g d 0 9
        XAUTOCLAIM x g e 9999999 0; XGROUP SETID x g $; XREADGROUP GROUP g f STREAMS x >; XINFO STREAM x FULL"""
    )
    recorder.together([["RPUSH", "l", "2\0x", 1], ["SORT", "l"]])
    recorder.together([["EVALSHA", "0" * 40, 5], ["SCRIPT", "LOAD", "#!lua flags=odd\nreturn 1"]])
    for result in (
        "error({}); type(os.clock()); {double = 0/0}; {double = 1.1}; redis.set_repl(); redis.set_repl(9);"
        "{redis.breakpoint()}; redis.log(9, 'x'); redis.call('ping', 1, 2); redis.call('wait', 0, 0);"
        "redis.call('waitaof', 0, 0, 0); redis.call('wait', 'a', 0); redis.call('blpop', 'none', 0);"
        "redis.call('xread', 'block', 0, 'streams', 'x', '$'); redis.call('hset', 'h', 19.99, -tonumber('0'))"
    ).split(";"):
        recorder.alone("EVAL", f"return {result}", 0)


def described_functions(recorder: Recorder) -> None:
    """At level 8, FUNCTION LIST shows no description."""
    recorder.run("FUNCTION", "LOAD", DESCRIBED)
    for protocol in (2, 3):
        recorder.use_protocol(protocol)
        recorder.each("FUNCTION LIST; FUNCTION LIST WITHCODE; FUNCTION LIST LIBRARYNAME dESC*; FCALL tOLD 0")
    recorder.run("FUNCTION", "LOAD", "#!lua name=other\nredis.register_function('TOLD', function() end)")
    recorder.run("FUNCTION", "LOAD", "REPLACE", DESCRIBED)


def displaced_scripts(recorder: Recorder) -> None:
    """EVAL displaces the scripts that it has used least recently, and none of SCRIPT LOAD."""
    scripts = [f"return {number}" for number in range(503)]
    digests = [hashlib.sha1(script.encode()).hexdigest() for script in scripts]
    recorder.run("SCRIPT", "LOAD", scripts[0])
    recorder.together([["EVAL", script, 0] for script in scripts[:10]])
    recorder.together([["EVALSHA", digests[1], 0], ["SCRIPT", "LOAD", scripts[2]]])
    recorder.together([["EVAL", script, 0] for script in scripts[10:]])
    recorder.run("SCRIPT", "EXISTS", *digests[:10])


def checked_backups(recorder: Recorder) -> None:
    recorder.each("SET a 1")
    level5.back_up(recorder.node, recorder.json)
    eventually("the backup is read back", lambda: recorder.json.insist({"type": "backup"})["data"]["checked"], 180)
    for action in ("off", "dismiss"):
        recorder.note_state()
        recorder.json.insist({"type": "backup", "action": action})


def corrected_time(recorder: Recorder) -> None:
    """Dates that enter and leave the cluster, before and after its time of day has moved."""
    calendar = Calendar(recorder.node.folder, 0)
    recorder.node.environment.update(calendar.environment)
    recorder.restart()
    work = """PEXPIRETIME a; PTTL a; SET a 1 EXAT 7258118400; HPEXPIRETIME h FIELDS 1 f
        HSETEX h EXAT 7258118400 FIELDS 1 f v; DUMP h; XADD x * f v; XGROUP CREATE x g 0
        XREADGROUP GROUP g c STREAMS x >; XINFO STREAM x FULL; EVAL return(redis.call('time')) 0"""
    recorder.each(work)
    calendar.set(-7_200)
    eventually("the time is found wrong", lambda: "clock correct" in str(recorder.node.status().get("problems")))
    recorder.json.insist({"type": "clock", "action": "correct"})
    recorder.each(work)


def large_collections(recorder: Recorder) -> None:
    """Collections whose members have records of their own, and whose ranks span several blocks."""
    recorder.together(large.writes(1))
    recorder.each(f"{large.CHANGES}; {large.READS}")


def held_at_level_7(recorder: Recorder) -> None:
    """Long strings, expiries, scripts and groups of level 7 that go on at level 8."""

    def work() -> None:
        # In RESP3, the connection would hide the sign that NaN has at level 7.
        recorder.use_protocol(2)
        recorder.each("SETRANGE long 20000 x; APPEND long y; EXPIRE long 1000000000; MEMORY USAGE long")
        corrected_commands(recorder)
        described_functions(recorder)

    work()
    recorder.note_state()
    recorder.node.environment.clear()
    recorder.restart()
    eventually("the level rises", lambda: recorder.node.status()["level"] >= 8)
    work()


SCENES = [
    *level7.SCENES,
    rare_commands,
    added_commands,
    paged_values,
    counted_indexes,
    passing_memory,
    shared_steps,
    lost_rights,
    key_patterns,
    logged_reads,
    corrected_commands,
    described_functions,
    displaced_scripts,
    checked_backups,
    corrected_time,
    large_collections,
    held_at_level_7,
]
