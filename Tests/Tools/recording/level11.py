"""Requests that came with version 0.9: owners, their functions and their garbage, and the costs of pages."""

from harness.clients import JSON, Command, Word, encoded
from harness.cluster import eventually

from . import large, level5, level10
from .level8 import split
from .level10 import fields, fill, in_script, key_count, scores
from .recorder import Recorder

OWN_LIBRARY = """#!lua name=cart
redis.register_function('add', function(keys, words) return redis.call('incrby', keys[1], 10 * words[1]) end)
redis.register_function('away', function() return redis.pcall('select', 1) end)"""
ALL_RIGHTS = ("on", ">secret", "~*", "&*", "+@all")


def add_users(recorder: Recorder, **rules: str) -> None:
    """Adds the user `admin`, and others with further rules."""
    for name, text in {"admin": "", **rules}.items():
        recorder.change_users("SETUSER", name, *ALL_RIGHTS, *text.split())
        if name == "admin":
            recorder.log_in(name)


def as_owner(recorder: Recorder, *commands: Command) -> None:
    """Runs each command alone and in a transaction. An owner can't select the namespace of the usual probe."""
    for words in commands:
        recorder.alone(*words)
        recorder.together([words], probe=[["DEL", "none"]])


def manage(recorder: Recorder, action: str, namespace: str, **more: str) -> JSON:
    """Sends an admin's request about a namespace, and records the reply that its JSON was made of."""

    def resp(value: object) -> bytes:
        if isinstance(value, dict):
            value = list(value.values())
        if isinstance(value, list):
            return b"*%d\r\n" % len(value) + b"".join(map(resp, value))
        if isinstance(value, str):
            return b"$%d\r\n%s\r\n" % (len(encoded(value)), encoded(value))
        return b":%d\r\n" % value if isinstance(value, int) else b"$-1\r\n"

    reply = recorder.json.ask({"type": "namespace", "action": action, "namespace": namespace, **more})
    if "error" in reply:
        recorder.collect_unanswered()
    else:
        recorder.collect(lambda _: (b"2", resp(reply["data"])))
    return reply


def owners(recorder: Recorder) -> None:
    """Two owners have keys, scripts and channels of the same names, and reach nothing else."""
    recorder.each("SET a everybody")
    shared = recorder.run("SCRIPT", "LOAD", "return 'shared'").text
    add_users(recorder, shop="db=shop owner", blog="db=2 owner -flushall")
    for name in ("shop", "blog"):
        recorder.client.insist("AUTH", name, "secret")
        own = recorder.alone("SCRIPT", "LOAD", f"return redis.call('set', 'a', '{name}')").text
        plain = split("SET a 1; COPY a b DB 0; COPY a c DB 1; MOVE a 1; KEYS *; DBSIZE; FLUSHALL; SET b 1; FLUSHDB")
        as_owner(
            recorder,
            *plain,
            *map(in_script, [*plain, *split("SELECT 0; SELECT 2; PUBLISH c m; SPUBLISH c m")]),
            *split("PUBLISH c m; SPUBLISH c m"),
            ["EVALSHA", shared, 0],
            ["EVALSHA", own, 0],
            ["SCRIPT", "EXISTS", shared, own],
        )
        recorder.ask({"type": "login", "user": name, "password": "secret"})
        recorder.ask({"type": "incr", "key": "count"})
    recorder.log_in("admin")
    recorder.note_state()
    recorder.client.insist("AUTH", "blog", "secret")
    as_owner(recorder, ["SCRIPT", "FLUSH"], ["EVALSHA", own, 0])
    recorder.log_in("admin")
    recorder.run("EVALSHA", shared, 0)
    recorder.change_users("SETUSER", "blog", "noowner")
    recorder.change_users("DELUSER", "shop")


def own_functions(recorder: Recorder) -> None:
    """An owner, a user of the same namespace, one of two namespaces, and an admin change and call functions."""
    recorder.run("FUNCTION", "LOAD", level5.LIBRARY)
    add_users(recorder, shop="db=shop owner", app="db=shop", both="db=shop db=blog")
    recorder.configure("maxmemory=1mb", "shop")
    for name in ("shop", "app", "both", "admin"):
        recorder.client.insist("AUTH", name, "secret")
        recorder.namespace = 0 if name == "shop" else "shop"
        as_owner(
            recorder,
            ["FUNCTION", "LOAD", OWN_LIBRARY],
            *split("FCALL add 1 n 2; FCALL away 0; FCALL_RO look 1 n; FUNCTION LIST WITHCODE; FUNCTION STATS"),
            ["FUNCTION", "LOAD", "REPLACE", OWN_LIBRARY.replace("10 *", "100 *")],
            ["FUNCTION", "LOAD", OWN_LIBRARY.replace("cart", "clash")],
            *split("FCALL add 1 n 2; FUNCTION DELETE cart; FCALL add 1 n 2; FUNCTION FLUSH; FCALL add 1 n 2"),
            ["FUNCTION", "LOAD", OWN_LIBRARY],
        )
        if name == "shop":
            recorder.note_state()


def removed_namespaces(recorder: Recorder) -> None:
    """An admin manages a team's functions, and removes a namespace with all that it owns."""
    add_users(recorder, shop="db=shop owner", app="db=shop", both="db=shop db=blog", blog="db=blog owner")
    for name in ("shop", "blog"):
        recorder.configure("maxmemory=50mb work-limit=4s", name)
        recorder.client.insist("AUTH", name, "secret")
        expiring: list[Command] = [["SET", number, 1, "EX", 10**9 + number] for number in range(1_200)]
        recorder.together([*expiring, ["SADD", "s", *range(2_000)], ["SCRIPT", "LOAD", "return 1"]], probe=[])
        for code in (OWN_LIBRARY, level5.LIBRARY.replace("'add'", "'sum'"), "no library"):
            manage(recorder, "load", name, code=code)
        for library in ("shop", "absent"):
            manage(recorder, "unload", name, library=library)
        manage(recorder, "show", name)
    recorder.log_in("admin")
    recorder.note_state()
    for action, name in ("remove", "shop"), ("show", "shop"), ("remove", "absent"), ("reopen", "blog"):
        manage(recorder, action, name)
    recorder.namespace = "shop"
    recorder.each("SET 7 again; DBSIZE; TTL 7")
    recorder.node.await_quiet_log()


def namespace_margins(recorder: Recorder) -> None:
    """A script that has deleted may add data up to the margin, and a write first frees its namespace's garbage."""
    recorder.namespace = "shop"
    recorder.configure("maxmemory=200kb maxmemory-policy=noeviction", "shop")
    grow = "redis.call('del', 'none') return redis.call('set', KEYS[1], ('x'):rep(ARGV[1]))"
    for key in "abcde":
        recorder.alone("EVAL", grow, 1, key, 300_000)
    recorder.alone("EVAL", grow, 1, "a", 10)
    recorder.edge(lambda length: [["SET", "long", "x" * length]], 1_000_000, 1_500_000)
    for policy in ("noeviction", "allkeys-lru"):
        recorder.configure(f"maxmemory=1mb maxmemory-policy={policy}", "shop")
        for _ in range(3):
            recorder.alone("HSET", "h", *fields(range(3_000), "v" * 200))
            recorder.together([["UNLINK", "h"], ["SET", "after", "x" * 100_000]])
        recorder.note_state()


def garbage_queues(recorder: Recorder) -> None:
    """Ticks take turns among the deleted collections and flushed expiries of namespaces, and an eviction frees them."""
    expiring: list[Command] = [["SET", number, 1, "EX", 10**9 + number] for number in range(1_200)]
    for recorder.namespace in (1, 2, "shop"):
        recorder.together([*expiring, ["SADD", "s", *range(4_000)], ["RPUSH", "l", *range(20_000)]])
    recorder.together(split("SELECT 1; FLUSHDB; SELECT 2; DEL s; LTRIM l 0 0; SELECT shop; UNLINK s l"))
    recorder.note_state()
    recorder.node.await_quiet_log()
    recorder.together([["SADD", f"s{number}", *range(2_000)] for number in range(6)])
    recorder.configure("maxmemory-policy=allkeys-lru maxmemory=60kb")
    eventually("keys are evicted", lambda: key_count(recorder) < 1_200)
    recorder.node.await_quiet_log()


def loose_members(recorder: Recorder) -> None:
    """Large additions leave members outside of the buckets, where commands find them until ticks have moved them."""
    members = [f"member-{number * 7_919 % 10_007:05}" for number in range(7_000)]
    fill(recorder, members[:4_000])
    recorder.configure("work-memory-limit=2mb")
    new: list[Word] = [*members[4_000:]]
    for key, add, remove, words in (
        ("s", "SADD", "SREM", new),
        ("h", "HSET", "HDEL", fields(new, "v")),
        ("z", "ZADD", "ZREM", scores(new)),
    ):
        recorder.together([[add, key, *words], [remove, key, *new[:9]]])
    recorder.each(f"{level10.DRAWS}; SCARD s; HLEN h; ZCARD z")
    recorder.note_state()
    recorder.run("EVAL", "for i = 1, 1500 do redis.call('sadd', 's', 'scripted' .. i) end", 0)
    recorder.node.await_quiet_log()
    recorder.configure("work-memory-limit=1mb")
    for key in "shz":
        recorder.alone("RESTORE", f"restored-{key}", 0, recorder.alone("DUMP", key).text)
    recorder.each("SET long x; SETRANGE long 900000 x; BITCOUNT long; ZINTERCARD 2 z s; ZPOPMIN z 3000")


def random_keys(recorder: Recorder) -> None:
    """RANDOMKEY in a database whose count includes keys that have just expired."""
    expire = "for i = 1, 30 do redis.call('set', i, 1, 'px', 1) end"
    recorder.each("MSET a 1 b 2 c 3")
    for _ in range(10):
        recorder.run("EVAL", expire, 0)
        recorder.together([["RANDOMKEY"]] * 5)


def outage_replies(recorder: Recorder) -> None:
    recorder.configure("outage-replies=loading")


def held_at_level_10(recorder: Recorder) -> None:
    """Collections, a confined user and shared functions of level 10 that go on at level 11."""
    add_users(recorder, app="db=shop db=probe")
    recorder.together([*large.writes(1), ["FUNCTION", "LOAD", level5.LIBRARY]])
    recorder.namespace = 1
    expiring: list[Command] = [["SET", number, 1, "EX", 10**9 + number] for number in range(1_800)]
    recorder.together([*expiring, *(["SADD", f"s{number}", *range(8_000)] for number in range(8))])
    recorder.note_state()
    recorder.node.environment.clear()
    recorder.each("FLUSHDB")
    recorder.restart()
    recorder.log_in("admin")
    eventually("the level rises", lambda: recorder.json.insist({"type": "status"})["level"] >= 11)
    recorder.namespace = 0
    recorder.each(large.CHANGES)
    recorder.node.await_quiet_log()
    recorder.each(f"{large.READS}; SPOP S 3; XTRIM X MAXLEN ~ 700 LIMIT 50; FCALL add 1 n 1")


def adopted_garbage(recorder: Recorder) -> None:
    """The level rises while the collections that level 10 has deleted are still being freed."""
    fill_set = "for i = 1, 2500 do redis.call('sadd', KEYS[1], ('m'):rep(130) .. i) end"
    keys = [f"s{number}" for number in range(6)]
    for recorder.namespace in (1, "shop"):
        fills: list[Command] = [["EVAL", fill_set, 1, key] for key in keys]
        recorder.client.pipeline([["SELECT", recorder.namespace], *fills])
        recorder.collect_unanswered()
    recorder.together([["UNLINK", *keys], ["SELECT", 1], ["UNLINK", *keys]])
    recorder.node.environment.clear()
    recorder.restart()
    eventually("the level rises", lambda: recorder.node.status()["level"] >= 11)
    recorder.each("SET a 1")
    recorder.note_state()
    recorder.node.await_quiet_log()


SCENES = [
    *level10.SCENES,
    owners,
    own_functions,
    removed_namespaces,
    namespace_margins,
    garbage_queues,
    loose_members,
    random_keys,
    outage_replies,
    held_at_level_10,
    adopted_garbage,
]
