"""Requests that came with version 0.10: Redis 8.8, reserved room, stale scores, self-service, a limited `default`."""

import hashlib

from comparison.commands import Redis8Commands, ValkeyCommands
from harness.clients import JSON, Word
from harness.cluster import eventually

from . import cases, documents, level6, level7, level8, level9, level10, level11, sites, versions
from .level8 import split
from .level10 import in_script, key_count, scores
from .level11 import OWN_LIBRARY, add_users, as_owner, manage
from .recorder import Recorder, bisect

NEWER = """MSETEX 2 a 1 b 2 NX EX 1000000000; INCREX n BYINT 5 UBOUND 3 SATURATE; BITOP ONE bits a b
    ; ZADD z 1 a; ZUNION 2 z z AGGREGATE COUNT WITHSCORES; ZSCAN z 0 NOSCORES; HSETEX h NX FIELDS 1 f 1
    ; XADD x ACKED MAXLEN 9 * f v; XADD x IDMP p m * f v; XCFGSET x IDMP-MAXSIZE 5; XNACK x g FAIL IDS 1 1
    ; XREADGROUP GROUP g d CLAIM 0 STREAMS x >; XDELEX none IDS 1 bad; XINFO STREAM x; XINFO STREAM x FULL; DUMP x
    ; GEOSEARCH none BYPOLYGON 3 0 0 0 1 1 1; JSON.SET d $.new 1; JSON.GET d; DUMP d"""
STALE_READS = """ZCARD z; ZSCORE z m1; ZMSCORE z m2 m3 m4 m5; ZRANK z m6; ZSCAN z 0 COUNT 30; ZRANDMEMBER z 5 WITHSCORES
    ; ZRANDMEMBER z -5; ZINTERCARD 2 z few; ZDIFF 2 few z; ZINTER 2 few z; MEMORY USAGE z"""


def redis_8_commands(recorder: Recorder) -> None:
    """The commands and options that are compared with Redis 8.8 and Valkey 9.1."""
    for source, count in (Redis8Commands(seed=12, only=""), 1_500), (ValkeyCommands(12, "", has_newer=True), 300):
        for number in range(count):
            if number % 300 == 0:
                recorder.use_protocol(5 - recorder.protocol)
            cases.run(recorder, [word.encode() for word in source.next()], is_alone=number % 2 == 0)


def newer_replies(recorder: Recorder) -> None:
    """What scripts see of their server, and a command or option of each kind that level 12 has added."""
    for words in split(NEWER):
        recorder.alone(*in_script(words))
    for result in ("redis.REDIS_VERSION", "redis.REDIS_VERSION_NUM", "redis.call('info')", "[[a\r\nb\n\rc\rd]]"):
        recorder.alone("EVAL", f"return {result}", 0)
    for name in ("json.get", "module", "vadd", "increx"):
        recorder.alone("EVAL", "return {pcall(redis.acl_check_cmd, ARGV[1], 'a'), redis.pcall(ARGV[1])}", 0, name)


def producers(recorder: Recorder) -> None:
    """The message IDs that a stream remembers, released entries, and the dumps of both."""
    recorder.together([["XADD", "x", number, "f", "v"] for number in range(1, 301)])
    recorder.each(
        """XGROUP CREATE x g 0; XREADGROUP GROUP g c COUNT 250 STREAMS x >; XNACK x g SILENT IDS 2 1 2
        XNACK x g FATAL IDS 1 3; XNACK x g FAIL IDS 1 299 RETRYCOUNT 7 FORCE; XPENDING x g - + 5; XIDMPRECORD x p a 1
        XIDMPRECORD x p a 2; XIDMPRECORD x p b 999; XADD x IDMP p a * f v; XADD x IDMP p c REPLAYED 301 f v
        XCFGSET x IDMP-DURATION 86400; XCFGSET x IDMP-DURATION 86401; XCFGSET x IDMP-DURATION 0
        XCFGSET x IDMP-MAXSIZE 10000; XCFGSET x IDMP-MAXSIZE 10001; XCFGSET x IDMP-MAXSIZE 2"""
    )
    for message in "abcba":
        recorder.each(f"XADD x IDMP p {message} * f v; XADD x IDMPAUTO q * f {message} g 1")
    recorder.run("RESTORE", "restored", 0, recorder.run("DUMP", "x").text)
    recorder.each(
        """COPY x copy; XINFO STREAM restored FULL COUNT 5; XADD restored IDMP p a * f v
        XREADGROUP GROUP g d COUNT 6 CLAIM 99999999 STREAMS restored >; XREADGROUP GROUP g d CLAIM 0 STREAMS copy >
        XTRIM x MAXLEN 20 ACKED; XTRIM x MAXLEN 20 DELREF; XPENDING x g; XCFGSET x IDMP-DURATION 1"""
    )
    first = recorder.run("XADD", "x", "IDMP", "p", "late", "*", "f", "v").text
    for _ in range(6):
        recorder.node.await_quiet_log()
        if recorder.run("XADD", "x", "IDMP", "p", "late", "*", "f", "v").text != first:
            break
    digest = recorder.run("SCRIPT", "LOAD", "return 1").text
    recorder.together([["SCRIPT", "SHOW", digest], ["SCRIPT", "SHOW", "0" * 40]])


def stale_scores(recorder: Recorder) -> None:
    """A removal of more than 512 members only cuts the tree here, and commands meet the scores that it has left."""
    members = [f"m{number}" for number in range(3_000)]
    recorder.together([["ZADD", "whole", *scores(members)], ["ZADD", "few", *scores(members[:12])]])
    recorder.run("ZADD", "lex", *(word for member in members[:1_500] for word in (0, member)))
    recorder.run("ZADD", "long", *scores([member.rjust(1_000, "m") for member in members[:400]]))
    recorder.configure("work-memory-limit=2mb")
    for removal in ("RANK z 100 611", "RANK z 100 612", "SCORE z 1000 7000", "RANK z 256 -257", "RANK z 256 -258"):
        recorder.each("COPY whole z REPLACE")
        recorder.together([f"ZREMRANGEBY{removal}".split(), *split(STALE_READS)])
        recorder.node.await_quiet_log()
    recorder.each("COPY whole z REPLACE")
    changes = """ZREMRANGEBYSCORE z 0 4000; ZADD z NX 1 m0 2 m4; ZADD z XX 3 m5; ZINCRBY z 1 m9; ZREM z m10 m1
        ; ZREMRANGEBYSCORE z 7000 9000; COPY z copy; ZUNIONSTORE union 2 z few; RENAME z moved; MOVE copy 1"""
    recorder.together(split(changes))
    recorder.note_state()
    recorder.together(split("ZREMRANGEBYLEX lex [m1 (m3; ZSCORE lex m2; ZSCORE lex m4; ZREMRANGEBYRANK long 10 200"))
    recorder.together(split("ZREMRANGEBYRANK whole 0 999; SET whole replaced"))
    recorder.node.await_quiet_log()
    recorder.note_state()
    recorder.together(split("ZREMRANGEBYRANK moved 0 599"))
    recorder.configure("maxmemory-policy=allkeys-lru maxmemory=10kb")
    eventually("keys are evicted", lambda: key_count(recorder) < 4)
    recorder.node.await_quiet_log()


def limit(recorder: Recorder, namespace: str, value: str, **more: object) -> JSON:
    """Asks for a namespace's `maxmemory`, which the cluster may refuse."""
    reply = recorder.json.ask({"type": "config", "namespace": namespace, "value": {"maxmemory": value}, **more})
    raw = b"-ERR %s\r\n" % reply["error"]["message"].encode() if "error" in reply else b"+OK\r\n"
    recorder.collect(lambda _: (b"2", raw))
    return reply


def reserved_room(recorder: Recorder) -> None:
    """Limits up to the capacity and beyond it, and writes on both sides of the shared room and of its margin."""
    recorder.configure("maxmemory=4mb")
    limit(recorder, "shop", "3mb")
    for value in ((1 << 20) + 1, 1 << 20):
        limit(recorder, "blog", str(value))
    limit(recorder, "blog", "3mb", force=True)
    for size in ("4mb", "2mb", "512kb"):
        limit(recorder, "blog", size)
    grow = "redis.call('del', 'none') return redis.call('set', KEYS[1], ('x'):rep(ARGV[1]))"
    for number in range(7):
        for recorder.namespace in (0, "shop"):
            recorder.alone("EVAL", grow, 1, number, 300_000)
            recorder.alone("SET", "a", number)
            recorder.alone(*in_script(["SET", "b", number]))
        recorder.client.pipeline(split("SELECT shop; INCR n; SELECT 0; INCR n; DEL a"))
        recorder.collect_unanswered()
    recorder.namespace = 0
    recorder.alone("EVAL", grow, 1, 0, 10)
    recorder.json.ask({"type": "put", "key": "json", "value": 1})
    recorder.collect_unanswered()
    recorder.note_state()
    count = key_count(recorder)
    recorder.configure("maxmemory-policy=allkeys-lru")
    eventually("keys are evicted", lambda: key_count(recorder) < count)
    recorder.node.await_quiet_log()


def room_of_scripts(recorder: Recorder) -> None:
    """An owner's scripts count toward its limit, displace each other, and keep a share of a full namespace."""

    def script(name: object, length: int) -> str:
        return f"return '{name}' --".ljust(length, "-")

    def known(*scripts: str) -> None:
        as_owner(recorder, ["SCRIPT", "EXISTS", *(hashlib.sha1(each.encode()).hexdigest() for each in scripts)])

    add_users(recorder, shop="db=shop owner")
    recorder.configure("maxmemory=200kb maxmemory-policy=noeviction", "shop")
    recorder.client.insist("AUTH", "shop", "secret")
    cached, loaded = ([script(f"{kind}{number}", 30_000) for number in range(8)] for kind in "cl")
    for text in cached[:4]:
        recorder.alone("EVAL", text, 0)
        known(*cached)
    for text in loaded:
        recorder.alone("SCRIPT", "LOAD", text)
        known(*cached, *loaded)
    recorder.note_state()
    for filling, lowest, highest in (1, 190_000, 210_000), (250_000, 60_000, 70_000):
        recorder.alone("SCRIPT", "FLUSH")
        recorder.alone("SET", "filling", "x" * filling)
        bisect(lambda length: recorder.alone("SCRIPT", "LOAD", script(1, length)).is_error, lowest, highest)
        recorder.alone("EVAL", script(2, highest), 0)
        known(script(2, highest))
    recorder.alone("DEL", "filling")
    recorder.configure("maxmemory=1kb")
    for text in loaded[:3]:
        recorder.alone("SCRIPT", "LOAD", text)
        known(*loaded)


def try_users(recorder: Recorder, *words: Word) -> bool:
    """Asks for a change of users, and returns whether it is refused."""
    reply = recorder.client.call("ACL", *words)
    recorder.collect(lambda _: (b"2", reply.raw) if reply.is_error else (b"O", b"made []"))
    return reply.is_error


def self_service(recorder: Recorder) -> None:
    """Owners change the users and settings that they may, and try those that they may not."""
    narrow = "db=shop owner -flushall -@json resetkeys ~a* resetchannels &a*"
    add_users(recorder, shop="db=shop owner", narrow=narrow, kept="db=blog owner -acl|setuser -acl|deluser -config|set")
    changes = """SETUSER shop.reader on >secret ~a* +@read; SETUSER shop.all on ~* &* +@all; SETUSER shop.keys ~b* +get
        ; SETUSER shop.json ~a* +json.get; SETUSER shop.channel &b*; SETUSER other on; SETUSER shop.a.b on
        ; SETUSER shop.open on nopass; SETUSER shop.reader db=blog; SETUSER shop.reader noowner; SETUSER admin off
        ; SETUSER SELF >second; SETUSER SELF <second; SETUSER SELF resetpass; SETUSER SELF -get; DELUSER SELF
        ; SETUSER default off; DELUSER shop.all; SETUSER shop.reader -get"""
    settings = """maxmemory-policy allkeys-lru; maxmemory-policy volatile-lru; maxmemory-policy noeviction
        ; notify-keyspace-events KEd; keep-versions 5; keep-versions 2; keep-versions 0; maxmemory 1gb; work-limit 1s"""
    for name in ("narrow", "shop", "kept"):
        recorder.client.insist("AUTH", name, "secret")
        for words in split(changes.replace("SELF", name)):
            try_users(recorder, *words)
    recorder.note_state()
    for cluster, own in ("noeviction", "0"), ("allkeys-lru", "0"), ("allkeys-lru", "1mb"):
        recorder.configure(f"maxmemory-policy={cluster}")
        recorder.configure(f"maxmemory={own}", "shop")
        for name in ("kept", "shop"):
            recorder.client.insist("AUTH", name, "secret")
            for words in split(settings):
                recorder.alone("CONFIG", "SET", *words)

    def is_too_large(length: int) -> bool:
        return try_users(recorder, "SETUSER", "shop.large", "resetkeys", "~" + "k" * length)

    bisect(is_too_large, 4_096, 8_192)


def limited_default(recorder: Recorder) -> None:
    """A client without a login, before there is an admin, beside an owner, after it, and with explicit rules."""

    def try_all() -> None:
        with recorder.node.redis() as anonymous:
            own, recorder.client = recorder.client, anonymous
            recorder.use_protocol(3)
            for words in split("SET a 1; COPY a b DB 2 REPLACE; MOVE a 2; SELECT 2; SELECT 3; FLUSHALL"):
                recorder.alone(*words)
                recorder.alone(*in_script(words))
            recorder.alone("FUNCTION", "LOAD", "REPLACE", OWN_LIBRARY)
            recorder.alone("EVAL", "return redis.acl_check_cmd('config', 'set', 'a', 'b')", 0)
            recorder.client = own

    try_all()
    add_users(recorder)
    try_all()
    recorder.change_users("SETUSER", "shop", *level11.ALL_RIGHTS, "db=2", "owner")
    try_all()
    recorder.change_users("DELUSER", "shop")
    try_all()
    recorder.note_state()
    manage(recorder, "reopen", "2")
    try_all()
    recorder.change_users("SETUSER", "blog", *level11.ALL_RIGHTS, "db=3", "owner")
    for rules in ("-move", "reset on nopass ~* +@all -@json +vadd"):
        recorder.change_users("SETUSER", "default", *rules.split())
        try_all()


def rights_to_documents(recorder: Recorder) -> None:
    recorder.run("JSON.SET", "d", "$", '{"n":1}')
    rules = {"strings": "-@string", "json": "-@all +@json +@scripting +select", "blind": "resetkeys %W~*"}
    add_users(recorder, **rules)
    for name in rules:
        recorder.log_in(name)
        for words in split("JSON.GET d; JSON.NUMINCRBY d n 1; GET d; INCREX n; MSETEX 1 a 1"):
            recorder.alone(*in_script(words))
        documents.edit(recorder, {"type": "merge", "key": "d", "value": {name: 1}})
    recorder.log_in("admin")


def moved_users(recorder: Recorder) -> None:
    """The old cluster of a split remembers the users that have moved, and loses the versions of their namespace."""
    with sites.standby(recorder):
        versions.keep(recorder, "keep-versions=3", "2")
        recorder.each("SET color red; JSON.SET d $ [1]")
        add_users(recorder, stays="db=1 owner", moves="db=2 owner", reads="db=2 -@write")
        sites.operate(recorder.node, *sites.SPLIT, "--user", "admin")
        recorder.collect_unanswered()
        versions.change(recorder, "erase_versions", key="color")
        recorder.note_state()
        eventually("the name is free", lambda: "error" not in manage(recorder, "reopen", "2"))


def held_at_level_11(recorder: Recorder) -> None:
    """Documents, groups, scripts, limits and owners of level 11 that go on at level 12."""

    def work() -> None:
        newer_replies(recorder)
        with recorder.node.redis() as anonymous:
            reply = anonymous.call(*in_script(["SELECT", 2]))
        recorder.collect(lambda _: (b"2", reply.raw))
        recorder.configure("work-memory-limit=2mb")
        recorder.together(split("COPY whole cut REPLACE; ZREMRANGEBYRANK cut 100 699; ZSCORE cut m1"))
        recorder.configure("work-memory-limit=64mb")
        recorder.client.insist("AUTH", "shop", "secret")
        for _ in range(2):
            recorder.alone("SCRIPT", "LOAD", f"return {len(recorder.entries)} --".ljust(60_000, "-"))
        recorder.alone("SET", "a", 1)
        try_users(recorder, "SETUSER", "shop.reader", "on", "+@read")
        recorder.alone("CONFIG", "SET", "keep-versions", 3)
        recorder.log_in("admin")
        limit(recorder, "blog", f"{len(recorder.entries)}gb")
        limit(recorder, "blog", "1mb")

    recorder.ask({"type": "put", "key": "d", "value": {"a": [1]}})
    recorder.each("XADD x 1 f v; XADD x 2 f v; XGROUP CREATE x g 0; XREADGROUP GROUP g c STREAMS x >")
    recorder.run("ZADD", "whole", *scores([f"m{number}" for number in range(1_500)]))
    add_users(recorder, shop="db=2 owner")
    recorder.configure("maxmemory=100mb")
    recorder.configure("maxmemory=100kb", "2")
    work()
    recorder.note_state()
    recorder.node.environment.clear()
    recorder.restart()
    recorder.log_in("admin")
    eventually("the level rises", lambda: recorder.json.insist({"type": "status"})["level"] >= 12)
    work()
    recorder.node.await_quiet_log()


# Version 0.10 can't be held below level 11.
HELD_LOWER = (
    level6.held_level,
    level7.held_at_level_6,
    level8.held_at_level_7,
    level9.held_at_level_8,
    level10.held_at_level_9,
    level11.held_at_level_10,
    level11.adopted_garbage,
)
SCENES = [
    *(scene for scene in level11.SCENES if scene not in HELD_LOWER),
    *documents.SCENES,
    *versions.SCENES,
    redis_8_commands,
    newer_replies,
    producers,
    stale_scores,
    reserved_room,
    room_of_scripts,
    self_service,
    limited_default,
    rights_to_documents,
    moved_users,
    held_at_level_11,
]
