"""The versions of keys, which came with version 0.10."""

import json
import struct
import subprocess
import time

from harness.calendars import Calendar
from harness.clients import JSON, Command
from harness.cluster import eventually

from .level8 import split
from .level10 import in_script, key_count
from .level11 import add_users
from .recorder import Recorder, bisect


def change(recorder: Recorder, kind: str, **fields: object) -> JSON:
    """Sends `revert` or `erase_versions`, and records the `VersionAnswer` that its JSON was made of."""
    reply = recorder.json.ask({"type": kind, "namespace": recorder.namespace, **fields})
    if "error" in reply:
        recorder.collect_unanswered()
    else:
        counts = reply.get("reverted", reply.get("erased")), reply.get("skipped", 0)
        answer = struct.pack("<QQQ", reply["revision"], *counts) + bytes(10)
        recorder.collect(lambda _: (b"2", b"$%d\r\n%s\r\n" % (len(answer), answer)))
    return reply


def revision(recorder: Recorder) -> int:
    return int(recorder.json.insist({"type": "history", "namespace": recorder.namespace, "key": ""})["revision"])


def keep(recorder: Recorder, settings: str, namespace: str = "app") -> None:
    recorder.namespace = namespace
    recorder.configure(settings, namespace)
    recorder.node.await_quiet_log()


def versions(recorder: Recorder) -> None:
    """Each kind of change, of values from before the setting and after it, and of more keys than a tick copies."""
    recorder.namespace = "app"
    recorder.together([["MSET", *(word for number in range(1_500) for word in (f"old{number}", 1))]])
    recorder.together([["SET", "long", "x" * 70_000], ["SETRANGE", "paged", 20_000, "x"], ["HSET", "former", "f", 1]])
    recorder.configure("keep-versions=3", "app")
    recorder.each("SET old999 2; DEL old998; APPEND paged y")
    recorder.node.await_quiet_log()
    for words in split(
        """SET a 1; INCR a; APPEND a 0; SETBIT a 1 1; EXPIRE a 1000000000; PERSIST a; GETEX a EX 1000000000; RENAME a b
        ; COPY b c; MOVE c 1; GETDEL b; SET b again; JSON.SET d $ {"n":1}; JSON.NUMINCRBY d n 1; HSET h f 1; HSET h g 2
        ; DEL h; RPUSH l a; LPOP l; SET former text; APPEND long y; EXPIRE long 1000000000; SETRANGE paged 9 z
        ; PFADD visitors a; BF.ADD filter a; MSETEX 2 m 1 n 2 EX 1000000000; SET short 1 PX 1
        ; HSETEX f PX 1 FIELDS 1 f 1"""
    ):
        recorder.alone(*words)
    recorder.together(split("SET t 1; SET t 2; DEL t; SET t 3"))
    recorder.alone("EVAL", "redis.call('set', 's', 1) redis.call('incr', 's')", 0)
    for kind, fields in ("put", {"value": [1], "ttl": 10**9}), ("merge", {"value": {"a": 1}}), ("delete", {}):
        recorder.ask({"type": kind, "namespace": "app", "key": "j", **fields})
    recorder.node.await_quiet_log()
    recorder.note_state()
    recorder.configure("work-limit=20ms", "app")
    recorder.together([["SET", "t", "undone"], ["FLUSHDB"], ["EVAL", "while true do end", 0]])
    keep(recorder, "work-limit=5s keep-versions=1")
    recorder.each("FLUSHDB; SET t 4; FLUSHALL; SET t 5")
    recorder.note_state()
    keep(recorder, "keep-versions=1000", "other")
    recorder.each("SET a 1; SET a 2")
    keep(recorder, "keep-versions=0")


def reverts(recorder: Recorder) -> None:
    """Each outcome of reverting and erasing, and reads of versions between writes."""
    recorder.namespace = "app"
    change(recorder, "revert", key="a", to=1)
    keep(recorder, "keep-versions=4")
    recorder.each("MSET p/a 1 p/gone 1 p/same 1 p/retyped 1; SET p/timed 1 EX 1000000000; JSON.SET p/d $ [1]")
    before = revision(recorder)
    recorder.each("SET p/a 2; DEL p/gone p/retyped; SET p/new 1; SET p/timed 2; JSON.CLEAR p/d; HSET p/retyped f 1")
    reads: list[JSON] = [
        {"type": "history", "key": "p/a"},
        {"type": "get_at", "key": "p/a", "at": before},
        {"type": "diff", "prefix": "p/", "from": before},
        {"type": "get_path", "key": "p/d", "path": "$[*]"},
    ]
    for read in reads:
        requests = [{**each, "namespace": "app"} for each in ({"type": "incr", "key": "n"}, read)] * 2
        recorder.json.socket.sendall("".join(json.dumps(each) + "\n" for each in requests).encode())
        for _ in requests:
            recorder.json.read_line()
        recorder.collect_unanswered()
    attempts: list[JSON] = [
        {"prefix": "p/", "to": before, "if_unchanged_since": before},
        {"prefix": "p/", "to": 1},
        {"key": "p/a", "to": 1 << 62},
        {"key": "p/retyped", "to": before},
        {"key": "p/a", "to": before},
        {"key": "p/a", "to": "2100-01-01T00:00:00Z"},
        {"prefix": "p/", "to": before, "if_unchanged_since": 1 << 62},
    ]
    for fields in attempts:
        change(recorder, "revert", **fields)
        recorder.together(split("MGET p/a p/gone p/new p/timed p/d; PTTL p/timed"))
    recorder.note_state()
    for key in ("p/a", "p/a", "p/new", "p/retyped", "absent"):
        change(recorder, "erase_versions", key=key)
    recorder.each("SET p/gone 2")
    change(recorder, "revert", prefix="p/", to=before)
    change(recorder, "revert", key="p/a", to=before)
    recorder.each("MGET p/a p/gone p/new")
    recorder.note_state()
    # More keys than one page of the search holds.
    recorder.run("MSET", *(word for number in range(1_001) for word in (f"many/{number}", 1)))
    before = revision(recorder)
    recorder.each("FLUSHDB")
    for limit in ("1ms", "5s"):
        recorder.configure(f"work-limit={limit}", "app")
        change(recorder, "revert", prefix="many/", to=before)
        recorder.each("DBSIZE")


def rights_to_versions(recorder: Recorder) -> None:
    keep(recorder, "keep-versions=5")
    recorder.each("MSET p/a 1 p/b 1")
    before = revision(recorder)
    add_users(recorder, reader="-set", keeper="-del", narrow="resetkeys %R~p/* %W~p/a", owner="db=app owner")
    for name in ("reader", "keeper", "narrow", "owner"):
        recorder.each(f"MSET p/a {name} p/b {name}")
        recorder.json.insist({"type": "login", "user": name, "password": "secret"})
        change(recorder, "revert", prefix="p/", to=before)
        change(recorder, "revert", key="p/a", to=before)
        recorder.each("MGET p/a p/b")
        change(recorder, "erase_versions", key=f"p/{'b' if name != 'owner' else 'a'}")
    recorder.log_in("admin")


def versions_of_locks(recorder: Recorder) -> None:
    """At level 12, locks and registrations have versions, and a revert takes a lock from its holder."""
    keep(recorder, "keep-versions=10")
    recorder.each("SET app/setting 1")
    free = revision(recorder)
    lock: JSON = {"type": "put", "namespace": "app", "key": "app/lock", "value": "holder", "ttl": 10**6}
    for extra in ({"renewable": True}, {}):
        version = recorder.ask({**lock, **extra, "if_absent": True, "version": True})["version"]
        recorder.ask({**lock, **extra, "if_version": version})
        held = revision(recorder)
        for moment in (free, held, free):
            change(recorder, "revert", prefix="app/", to=moment)
            recorder.each("PTTL app/lock")
    recorder.note_state()
    node = recorder.node
    words = ["lock", "app/migrate", "--namespace", "app", "--ip", node.address, "--", "true"]
    subprocess.run([node.executable, *words], check=True, timeout=60)
    recorder.collect_unanswered()
    change(recorder, "erase_versions", key="app/lock")


def version_limits(recorder: Recorder) -> None:
    """Versions count as work, give way to keys, and go with an evicted key."""

    def is_too_long(length: int) -> bool:
        key = f"{length:07}"
        renewals: list[Command] = [["EXPIRE", key, 10**9]] * 8
        recorder.client.transaction([["SELECT", "app"], ["SET", key, "x" * length], *renewals])
        # The node may postpone such a transaction, and propose it again.
        recorder.collect_unanswered()
        return recorder.run("EXISTS", key).text == b"0"

    keep(recorder, "keep-versions=2 work-limit=1ms")
    bisect(is_too_long, 1, 1 << 18)
    keep(recorder, "keep-versions=0")
    keep(recorder, "keep-versions=20 maxmemory=100kb maxmemory-policy=noeviction", "limited")
    for number in range(30):
        recorder.alone("SET", number % 4 if number < 20 else number, str(number % 10) * 9_000)
    recorder.note_state()
    keep(recorder, "maxmemory=1mb", "limited")
    recorder.note_state()
    keep(recorder, "maxmemory-policy=allkeys-lru maxmemory=50kb", "limited")
    eventually("keys are evicted", lambda: key_count(recorder) < 7)
    recorder.node.await_quiet_log()


def versions_at_full_cluster(recorder: Recorder) -> None:
    """At level 12, a command that adds no data of its own stores a version, however full the cluster is."""
    keep(recorder, "keep-versions=20")
    recorder.together([["SET", key, key * 20_000] for key in "abc"])
    before = revision(recorder)
    recorder.configure("maxmemory=100kb")
    commands: list[Command] = split(
        "EXPIRE a 1000000000; PEXPIREAT a 7258118400000; PERSIST a; GETEX b EX 1000000000; RENAME b d; SET e 1"
    )
    for words in commands:
        recorder.alone(*words)
        recorder.alone(*in_script(words))
    recorder.together([["EXPIRE", "a", 10**9]])
    recorder.alone("DEL", "c")
    change(recorder, "revert", key="c", to=before)
    recorder.note_state()
    change(recorder, "erase_versions", key="a")
    recorder.configure("maxmemory-policy=allkeys-lru")
    eventually("keys are evicted", lambda: key_count(recorder) < 2)
    recorder.node.await_quiet_log()


def aged_versions(recorder: Recorder) -> None:
    """The versions of deleted, expired and flushed keys stay for 29 days, and are gone after 31."""
    calendar = Calendar(recorder.node.folder, 0)
    recorder.node.environment.update(calendar.environment)
    keep(recorder, "keep-versions=5")
    recorder.each("SET flushed 1; FLUSHDB; MSET kept 1 deleted 1; SET expired 1 EX 3600; SET kept 2; DEL deleted")
    for days in (29, 31):
        recorder.node.stop()
        calendar.set(days * 86_400)
        recorder.restart()
        recorder.each("INCR kept")
        time.sleep(1)
        recorder.node.await_quiet_log()
        history = recorder.json.insist({"type": "history", "namespace": "app", "key": "deleted"})["data"]
        if bool(history) != (days < 30):
            raise RuntimeError(f"after {days} days, the versions are {history}")
        recorder.note_state()


SCENES = [
    versions,
    reverts,
    rights_to_versions,
    versions_of_locks,
    version_limits,
    versions_at_full_cluster,
    aged_versions,
]
