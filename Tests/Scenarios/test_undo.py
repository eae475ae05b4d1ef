"""The commands of an operator after an accident: history, undo, import, restore and verify."""

import json
import os
import pty
import random
import re
import select
import shutil
import signal
import socket
import subprocess
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from threading import Thread
from typing import Any

import pytest
from harness.calendars import Calendar
from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually
from harness.load import Load
from harness.place import Place
from undoing.trial import GROUP_SIZE, Trial

SPOIL = "for _, k in ipairs(redis.call('keys', 'user:*')) do redis.call('set', k, 0) end redis.call('set', 'made', 1)"
LONG = [random.Random(number).randbytes(10_000) for number in range(110)]


@pytest.fixture
def place(raftnode: Path) -> Iterator[Place]:
    with Cluster(raftnode, 1, store="memory") as cluster:
        place = Place(cluster)
        place.start_archive()
        yield place


@pytest.fixture
def client(place: Place) -> Iterator[RedisClient]:
    with place.cluster.nodes[0].redis() as client:
        yield client


def send(client: RedisClient, lines: str) -> None:
    for line in lines.split(";"):
        client.insist(*line.split())


@contextmanager
def deploy(node: Node) -> Iterator[RedisClient]:
    with node.redis() as client:
        send(client, "ACL SETUSER deploy on >secret ~* &* +@all -acl; AUTH deploy secret")
        yield client


def contents(client: RedisClient, pattern: str = "*") -> dict[bytes, object]:
    keys = [item.text for item in client.insist("KEYS", pattern).items]
    return {key: client.pipeline([["DUMP", key], ["PEXPIRETIME", key]]) for key in keys}


def undoing(place: Place, *choice: str) -> list[str]:
    """Returns the command that undoes the changes which `history` lists."""
    place.await_stored()
    found = [json.loads(line)["revision"] for line in place.run("history", *choice, "--json").stdout.splitlines()]
    return ["import", place.address, "--undo", f"{found[0]}-{found[-1]}", *choice]


def result(place: Place, *words: object, status: int = 0) -> Any:
    return json.loads(place.run(*words, "--json", status=status).stdout)


def names(keys: list[dict[str, str]]) -> list[str]:
    return sorted(key["key"] for key in keys)


def start(place: Place, *words: str, zone: str = "UTC", **options: Any) -> subprocess.Popen[bytes]:
    node = place.cluster.nodes[0]
    environment = {"RAFTNODE_ADDRS": node.address, "TMPDIR": str(place.cluster.folder), "TZ": zone}
    return subprocess.Popen([node.executable, *words], env=environment, **options)


def at_terminal(place: Place, answer: bytes, *words: str) -> tuple[int, str]:
    """Returns the exit status, and what the terminal shows."""
    ours, theirs = pty.openpty()
    os.write(ours, answer)
    with start(place, *words, stdin=theirs, stdout=theirs, stderr=theirs) as process:
        os.close(theirs)
        shown = b""
        with suppress(OSError):
            while more := os.read(ours, 4096):
                shown += more
    os.close(ours)
    return process.returncode, shown.decode()


@contextmanager
def intercepting(node: Node, mark: bytes, action: Callable[[], object]) -> Iterator[str]:
    """Yields the address of a proxy, which runs `action` before it forwards the first request with `mark`."""
    actions = [action]

    def relay(peer: socket.socket) -> None:
        with suppress(OSError), peer, socket.create_connection(("127.0.0.1", node.port)) as server:
            while data := (source := select.select([peer, server], [], [])[0][0]).recv(65536):
                if source is peer and mark in data and actions:
                    actions.pop()()
                (server if source is peer else peer).sendall(data)

    def accept() -> None:
        with suppress(OSError):
            while True:
                Thread(target=relay, args=(listener.accept()[0],), daemon=True).start()

    with socket.create_server(("127.0.0.1", 0)) as listener:
        Thread(target=accept, daemon=True).start()
        yield f"127.0.0.1:{listener.getsockname()[1]}"
    assert not actions


def test_ten_keys_come_back_while_clients_write_and_the_leader_dies(raftnode: Path) -> None:
    with Cluster(raftnode) as cluster:
        place, leader = Place(cluster), cluster.await_leader()
        follower = next(node for node in cluster.nodes if node is not leader)
        place.start_archive()
        with Load(cluster) as load, follower.redis() as client, deploy(follower) as script:
            send(client, "SET user:1 Ada EX 86400; HSET user:2 a 1 b 2; HEXPIRE user:2 86400 FIELDS 1 a")
            send(client, "ZADD user:3 1.5 a; SADD user:4 a; BF.ADD user:5 a; PFADD user:6 a; SET user:mended 1")
            send(client, "XADD user:7 * a 1; XGROUP CREATE user:7 g 0; XREADGROUP GROUP g r STREAMS user:7 >")
            client.insist("RPUSH", "user:8", *LONG)
            client.insist("SET", b"user:\xff", b"\xff")
            place.run("put", "user:10", '{"a":[1]}')
            good = contents(client, "user:*")
            script.insist("EVAL", SPOIL, 0)
            send(client, "SET user:mended 2;" + ";".join(f"SET user:more:{number} 1" for number in range(50)))
            good |= contents(client, "user:m*")
            undo = undoing(place, "--by", "deploy")
            with intercepting(leader, b"RPUSH", leader.kill) as proxy:
                done = result(place, *undo, "--ip", f"{proxy},{follower.address}", status=1)
            assert (done["keys"], done["removed"], names(done["left_alone"])) == (11, 1, ["user:mended"])
            assert contents(client, "user:*") == good
            assert not contents(client, "made")
            load.await_writes()
        load.check_writes(follower)


def test_every_kind_of_change_is_undone(place: Place, client: RedisClient) -> None:
    send(client, "SELECT shop; SET a 1 EX 9999; RPUSH b 1 2; SELECT 0; MSET a 1 b 2 brief 3 moved 4 flushed 5")
    send(client, "SET lasting 1 EX 9999; XADD s * a 1; XGROUP CREATE s g 0")
    place.run("put", "json", "[1]", "-n", "1001")

    def everything() -> object:
        found = [contents(client) for name in ("shop", 1, 0) if client.insist("SELECT", name)]
        return found, place.run("scan", "-n", "1001").stdout

    good = everything()
    with deploy(place.cluster.nodes[0]) as script:
        send(script, "RENAME a b; PEXPIRE brief 1; PERSIST lasting; MOVE moved 1; XGROUP DESTROY s g")
        send(script, "MULTI; INCR b; SET made 1; EXEC; SELECT shop; FLUSHDB; SET a 2; FLUSHALL; SET c 3")
    client.insist("PUBLISH", "a", "no change")
    undo, spoiled = undoing(place, "--by", "deploy"), everything()
    assert result(place, *undo, "--dry-run", "-n", "shop")["keys"] == 3
    assert everything() == spoiled
    for count in (11, 0):
        done = result(place, *undo)
        assert (done["keys"], done["left_alone"]) == (count, [])
        assert everything() == good


def test_no_write_of_another_client_is_lost(place: Place, client: RedisClient) -> None:
    node = place.cluster.nodes[0]
    send(client, "MSET free 1 same 1 racing 1 gone 1 unstored 1 absent 1; HSET between a 1")
    send(client, "XADD s 1 a 1; XGROUP CREATE s g 0; XREADGROUP GROUP g r STREAMS s >")
    with deploy(node) as script:
        send(script, "MSET free 0 same 0 racing 0 unstored 0; DEL gone absent; HSET between a 0; XADD s 2 a 0")
        send(client, "SET same 0; SET gone 2; DEL gone; HSET between b 2; XACK s g 1")
        send(script, "HSET between c 0")
    undo = undoing(place, "--by", "deploy")
    # This copy of the log lacks the following changes.
    shutil.copytree(place.folder, copy := place.cluster.folder / "copy")
    send(client, "SET unstored 0")
    with intercepting(node, b"EXEC", lambda: send(client, "MSET racing 0 absent 2")) as proxy:
        done = result(place, "import", copy.as_uri(), *undo[2:], "--force", "--ip", proxy, status=1)
    assert names(done["left_alone"]) == ["absent", "gone", "racing", "s", "same", "unstored"]
    assert names(done["partly_undone"]) == ["between"]
    values = client.insist("MGET", "free", "same", "racing", "unstored", "absent", "gone").items
    assert [value.text for value in values] == [b"1", b"0", b"0", b"0", b"2", b"-1"]
    assert [item.text for item in client.insist("HGETALL", "between").items] == [b"a", b"0", b"b", b"2"]


def test_a_later_write_counts_even_if_it_changed_nothing(place: Place, client: RedisClient) -> None:
    release = "if redis.call('get', KEYS[1]) == ARGV[1] then redis.call('del', KEYS[1]) end"
    send(client, "SADD admins ann bob; MSET session 1 json 1 lock token hidden 1 read 1 free 1; HSET wrong a 1")
    with deploy(place.cluster.nodes[0]) as script:
        send(script, "FLUSHALL; SET wrong 1")
    send(client, "SREM admins bob; DEL session never; MULTI; GET read; INCR new; EXEC; RENAME new newer")
    assert client.call("HDEL", "wrong", "a").is_error
    place.run("delete", "json")
    client.insist("EVAL", release, 1, "lock", "token")
    client.insist("EVAL", "redis.call('del', 'hidden')", 0)
    done = result(place, *undoing(place, "--by", "deploy"), status=1)
    assert names(done["left_alone"]) == ["admins", "hidden", "json", "lock", "session", "wrong"]
    assert all(key["revision"] for key in done["left_alone"])
    assert sorted(contents(client)) == [b"free", b"newer", b"read", b"wrong"]


def test_history_can_list_writes_that_changed_nothing(place: Place, client: RedisClient) -> None:
    send(client, "MULTI; SREM admins bob; GET a; SET a 1; DEL a b b; EXEC")
    place.run("delete", "json")
    place.await_stored()

    def listed(*options):
        lines = place.run("history", "-n", "default", "--json", *options).stdout.splitlines()
        return [f"{line['command']} {line['key']}{'?' * line.get('no_op', 0)}" for line in map(json.loads, lines)]

    assert listed() == ["set a", "del a"]
    assert listed("--all-writes") == ["srem admins?", "set a", "del a", "del b?", "delete json?"]
    assert place.run("history", "admins", "--all-writes").stdout.endswith("admins  (no change)\n")


def test_an_incomplete_undo_fails(place: Place, client: RedisClient) -> None:
    send(client, "SADD admins ada bob; SET free 1; FLUSHALL; SREM admins bob")
    undo = undoing(place, "--command", "flushall")
    assert "incomplete for 1 key" in place.run(*undo, "-n", "default", "--json", status=1).stderr
    assert "undone: 0 keys" in place.run(*undo, "--match", "admins", status=1).stdout
    assert "incomplete" not in place.run(*undo, "--match", "free").stderr


def test_a_script_that_takes_names_from_a_flushed_key_is_reported(place: Place, client: RedisClient) -> None:
    send(client, "SADD sessions:bob s1; SET s1 x")
    with deploy(place.cluster.nodes[0]) as script:
        send(script, "FLUSHALL")
    log_out = "for _, name in ipairs(redis.call('smembers', KEYS[1])) do redis.call('del', name) end"
    client.insist("EVAL", log_out, 1, "sessions:bob")
    done = place.run(*undoing(place, "--by", "deploy"), status=1)
    assert "used a key that the accident changed" in done.stderr
    assert "with EVAL" in done.stdout and "may still be missing" in done.stdout


def test_writes_that_depend_on_the_accident_are_reported(place: Place, client: RedisClient) -> None:
    send(client, "SADD team ann; MSET counter 5 twice 1; SELECT other; SET flushed 1; SELECT 0")
    with deploy(place.cluster.nodes[0]) as script:
        send(script, "DEL team; INCR counter; SELECT other; FLUSHDB")
        send(client, "SUNIONSTORE all team; COPY all copy; DECR counter; SELECT other; EXPIRE flushed 9999; SELECT 0")
        send(script, "FLUSHDB")
    client.insist("EVAL", "return redis.call('keys', '*')", 0)
    undo = undoing(place, "--by", "deploy")
    assert "a script has searched for keys" in place.run(*undo, "--dry-run", status=1).stderr
    done = result(place, *undo, status=1)
    sources = {key["key"]: key["depends_on"] for key in done["left_alone"]}
    assert sources == {"all": "team", "copy": "team", "counter": None}
    assert names(done["partly_undone"]) == ["flushed"]
    assert client.insist("SCARD", "team").text == b"1"


def test_consumer_groups_are_part_of_the_key(place: Place, client: RedisClient) -> None:
    def deliveries(stream: str) -> list[bytes]:
        found = client.insist(*f"XREADGROUP GROUP g worker STREAMS {stream} >".split()).items
        return [entry.items[0].text for pair in found for entry in pair.items[1].items]

    for stream in ("taken", "added"):
        send(client, f"XADD {stream} 1 job 1; XGROUP CREATE {stream} g 0; XGROUP CREATECONSUMER {stream} g worker")
    with deploy(place.cluster.nodes[0]) as script:
        send(script, "XREADGROUP GROUP g worker STREAMS taken >; XACK taken g 1; XACK taken g 1; XDEL taken 1")
        send(script, "XREADGROUP GROUP g worker STREAMS taken >; XADD added 2 job 2")
        assert deliveries("added") == [b"1-0", b"2-0"]
        send(client, "XACK added g 1 2")
        send(script, "XADD added 3 job 3")
    undo = undoing(place, "--by", "deploy")
    listed = place.run("history", "taken", "--by", "deploy", "--json").stdout.splitlines()
    assert [json.loads(line)["command"] for line in listed] == ["xreadgroup", "xack", "xdel"]
    done = result(place, *undo, status=1)
    assert (done["left_alone"], names(done["partly_undone"])) == ([], ["added"])
    assert (deliveries("taken"), deliveries("added")) == ([b"1-0"], [])


@pytest.mark.parametrize("group", range(3))
def test_generated_accidents_are_undone_or_reported(raftnode: Path, group: int) -> None:
    trial = Trial(raftnode, range(group * GROUP_SIZE, group * GROUP_SIZE + 24))
    violations = trial.run()
    assert not violations, "\n\n".join(violations)
    assert trial.counts["undone"] and trial.counts["left alone"]


def test_moved_data_stays_unless_it_returns(place: Place, client: RedisClient) -> None:
    node = place.cluster.nodes[0]
    send(client, "MSET a 1 left 2 right 3 racing 4 free 5 live 6 db 7; RPUSH list 1 2; SADD set 1 2")
    with deploy(node) as script:
        send(script, "MULTI; RENAME a step; RENAME free free:to; RENAMENX step a:to; EXEC; RENAME racing racing:to")
        send(script, "RENAME left swap; RENAME right left; RENAME swap right; SET draft 0; RENAME draft live")
        send(script, "MOVE db 1; LMOVE list list:to LEFT LEFT")
        script.insist("EVAL", "redis.call('smove', 'set', 'set:to', 1)", 0)
        send(client, "MSET a 0 right 0 draft 0 db 0; RPUSH list 3; SADD set 3")
        send(script, "RPUSH list 4")
    undo = undoing(place, "--by", "deploy")
    assert "free:to in default, has data moved from free" in place.run(*undo, "--match", "free:to", status=1).stdout
    with intercepting(node, b"EXEC", lambda: send(client, "SET racing 0")) as proxy:
        done = result(place, *undo, "--ip", proxy, status=1)
    kept = {key["key"]: key["moved_from"] for key in done["left_alone"] if key["moved_from"]}
    assert kept == {"left": "right", "db": "db"} | {f"{key}:to": key for key in ("a", "racing", "list", "set")}
    values = client.insist("MGET", "a:to", "left", "racing:to", "free", "live").items
    assert [value.text for value in values] == [b"1", b"3", b"4", b"5", b"6"]
    assert sorted(contents(client, "*:to")) == [b"a:to", b"list:to", b"racing:to", b"set:to"]


@pytest.mark.parametrize("is_taken", [False, True])
def test_only_its_own_change_stops_a_large_absent_key(place: Place, client: RedisClient, is_taken: bool) -> None:
    def meanwhile() -> None:
        client.insist("MSET", *range(20_000), *["long", 1] * is_taken)
        client.insist("DEL", *range(0, 20_000, 2))

    client.insist("RPUSH", "long", *LONG)
    good = contents(client)
    client.insist("DEL", "long")
    undo = undoing(place, "--command", "del")
    with intercepting(place.cluster.nodes[0], b"RPUSH", meanwhile) as proxy:
        done = result(place, *undo, "--ip", proxy, status=int(is_taken))
    assert names(done["left_alone"]) == ["long"] * is_taken
    assert client.insist("GET", "long").text == b"1" if is_taken else contents(client) == good


def test_an_import_waits_for_its_moment(place: Place, client: RedisClient) -> None:
    place.await_stored()
    client.insist("SET", "a/b", 1)
    assert result(place, "import", place.address, "--at", "latest", "--match", "a/b")["unchanged"] == 1
    client.insist("SET", "a/b", 2)
    with place.cluster.nodes[0].json() as reader:
        revision = reader.insist({"type": "get", "key": "a/b", "version": True})["data"]["version"]
    assert result(place, "import", place.address, "--before", revision + 1, "--match", "a/b")["unchanged"] == 1
    listed = place.run("history", "a/b")
    assert listed.stdout.split()[-4:] == ["default", "set", "default", "a/b"]
    assert "read as a key" in listed.stderr


def test_a_restarted_follower_causes_no_wait(raftnode: Path) -> None:
    with Cluster(raftnode) as cluster:
        place, leader = Place(cluster), cluster.await_leader()
        follower = next(node for node in cluster.nodes if node is not leader)
        place.schedule("--log-lag", "1s")
        place.await_stored()
        follower.stop()
        follower.start()
        follower.await_ready()
        assert "waiting" not in place.run("import", place.address, "--at", "now", "--ip", follower.address).stderr


def test_only_a_terminal_is_asked(place: Place, client: RedisClient) -> None:
    client.insist("SET", "a", bytes(100_000))
    place.run("backup", "now")
    client.insist("APPEND", "a", "x")
    backup = max(place.folder.glob("*/*.snapshot")).as_uri()
    status, shown = at_terminal(place, b"\n", "import", backup)
    assert (status, client.insist("STRLEN", "a").text) == (1, b"100001")
    assert " ago." in shown
    assert "replaces 1 key" in shown
    assert at_terminal(place, b"y\n", "import", backup)[0] == 0
    assert client.insist("STRLEN", "a").text == b"100000"
    limit, policy = ["config", "set", "maxmemory", "1kb"], ["config", "set", "maxmemory-policy", "allkeys-lru"]
    for harmless, evicting in ((limit, policy), (policy, limit)):
        place.run("config", "set", "maxmemory", 0)
        assert at_terminal(place, b"n\n", *harmless)[0] == 0
        status, shown = at_terminal(place, b"n\n", *evicting)
        assert (status, "evicts about" in shown) == (1, True)
    assert "Continue" not in place.run(*limit).stderr


def test_a_terminal_is_asked_before_a_namespace_loses_its_keys(place: Place, client: RedisClient) -> None:
    client.insist("SET", "a", bytes(100_000))

    def question(*words: str) -> str:
        status, shown = at_terminal(place, b"n\n", "config", *words)
        assert status == 1
        return shown

    assert "rejects all writes" in question("set", "maxmemory", "256", "-n", "0")
    place.run("config", "set", "maxmemory", "1kb", "-n", "0")
    for scope in ([], ["-n", "0"]):
        assert "evicts about 99%" in question("set", "maxmemory-policy", "allkeys-lru", *scope)
    assert at_terminal(place, b"n\n", "config", "set", "maxmemory-policy", "noeviction", "-n", "0")[0] == 0
    assert at_terminal(place, b"n\n", "config", "set", "maxmemory-policy", "allkeys-lru")[0] == 0
    assert "The namespace default" in question("reset", "maxmemory-policy", "-n", "0")
    assert client.insist("STRLEN", "a").text == b"100000"


def test_an_import_outlasts_its_node_and_a_signal_leaves_nothing(place: Place, client: RedisClient) -> None:
    node = place.cluster.nodes[0]
    client.insist("RPUSH", "long", *range(5_000), *LONG)
    client.insist("MSET", *range(4_000))
    place.await_stored()
    with start(place, "history", place.address, stdout=subprocess.PIPE) as listing:
        # The rest of the output doesn't fit into the pipe.
        assert listing.stdout
        listing.stdout.read(1)
        assert list(place.cluster.folder.glob("raftnode-*"))
        listing.terminate()
        assert listing.wait() == -signal.SIGTERM
    place.run("snapshot", "save", saved := str(place.cluster.folder / "saved"))
    client.insist("FLUSHALL")
    with intercepting(node, b"RPUSH", lambda: process.send_signal(signal.SIGTERM)) as proxy:
        process = start(place, "import", saved, "--match", "long", "--yes", "--ip", proxy)
        assert process.wait() == -signal.SIGTERM
    assert not contents(client, "*raftnode-import*")
    assert not list(place.cluster.folder.glob("raftnode-*"))

    def restart() -> None:
        node.kill()
        place.cluster.start()

    with intercepting(node, b"RESTORE", restart) as proxy:
        assert result(place, "import", saved, "--match", "?", "--ip", proxy)["keys"] == 5


def test_times_of_a_restore(place: Place, client: RedisClient) -> None:
    def restore(*moment: object) -> Any:
        shutil.rmtree(volume := place.cluster.folder / "new", ignore_errors=True)
        return result(place, "snapshot", "restore", place.address, "--volume", volume, "--ip", "127.0.0.1:1", *moment)

    client.insist("SET", "a", 1)
    # The import waits until that change is stored.
    assert result(place, "import", place.address, "--at", "now")["unchanged"] == 1
    [backup] = place.folder.glob("*/*.snapshot")
    named, latest = restore("--at", backup.name.split("-")[0]), restore("--at", "latest")
    assert latest["keys"] > named["keys"]
    for text, said in (
        ("2025-10-26 02:30", "ambiguous, because the clocks went back; write 2025-10-26T00:30:00.000Z or"),
        ("2025-03-30 02:30", "skipped"),
        ("Sun Oct 26 02:30:00 CET 2025", "is 2025-10-26T01:30:00.000Z"),
        ("Sun Oct 26 02:30:00 IST 2025", "IST is ambiguous"),
        ("2025-07-01 04:18", "read as CEST"),
    ):
        words = ["history", f"{place.address}/none", "--since", text]
        process = start(place, *words, zone="CET-1CEST,M3.5.0,M10.5.0/3", stderr=subprocess.PIPE)
        assert said in process.communicate()[1].decode()


@pytest.mark.parametrize(
    ("text", "said"),
    [
        ("Sat 2026-01-31 14:03:00 UTC", "is 2026-01-31T14:03:00.000Z"),
        ("Jan 31 14:03:00", "-01-31T14:03:00.000Z"),
        ("2026/01/31 14:03:00", "is 2026-01-31T14:03:00.000Z"),
        ("31/Jan/2026:13:03:00 +0000", "is 2026-01-31T13:03:00.000Z"),
        ("[31/Jan/2026:14:03:00 +0100]", "is 2026-01-31T13:03:00.000Z"),
        ("1769864580.000", "is 2026-01-31T13:03:00.000Z"),
        ("2026-01-31 14:03 Europe/Berlin", "is 2026-01-31T13:03:00.000Z"),
        ("2026-07-31 14:03 america/new_york", "is 2026-07-31T18:03:00.000Z"),
        ("2025-10-26 02:30 Europe/Berlin", "ambiguous, because the clocks went back"),
        ("2026-01-31 14:03 Europe/Atlantis", "time zone is not in"),
        ("yesterday at 14:03", "T14:03:00.000Z"),
    ],
)
def test_times_from_logs(raftnode: Path, tmp_path: Path, text: str, said: str) -> None:
    words = [raftnode, "history", tmp_path.as_uri(), "--since", text]
    assert said in subprocess.run(words, env={"TZ": "UTC"}, capture_output=True, text=True, check=False).stderr


def test_clock_skew_is_corrected_or_named(raftnode: Path, tmp_path: Path) -> None:
    calendar = Calendar(tmp_path, -3_640)
    with Cluster(raftnode, 1, store="memory", environment=calendar.environment) as cluster:
        place, client = Place(cluster), cluster.nodes[0].redis()
        client.insist("SET", "brief", 1, "EX", 1_800)
        place.schedule("--log-lag", "1s")
        moment = ["--at", time.time_ns() // 1_000_000]
        client.insist("DEL", "brief")
        place.await_stored()
        restore = ["import", place.address, "--match", "brief"]
        assert "clock skew: the cluster's time is 60 min behind" in place.run(*restore, *moment).stderr
        assert "before the oldest backup" in place.run(*restore, "--at", "30m ago", status=64).stderr
        assert "brief" in place.run("history", "--since", "30m ago").stdout
        assert result(place, "import", min(place.folder.glob("*/*.snapshot")).as_uri(), *restore[2:])["keys"] == 1
        client.close()

        def is_corrected() -> bool:
            place.run("clock", "correct")
            return bool(place.state()["now"] > moment[1])

        calendar.set(0)
        eventually("the cluster's time is right", is_corrected)
        place.await_stored()
        assert "was 60 min behind before it was corrected" in place.run(*restore, *moment).stderr
        assert "clock skew" not in place.run(*restore, "--at", "now").stderr


def test_history_fails_at_a_gap_at_the_end(place: Place) -> None:
    place.await_stored()
    early = place.pieces()
    place.await_stored()
    place.run("history")
    # The newest pieces are lost, and the mark of the log's end is an older one again.
    for mark in place.folder.glob("*/*.end.log"):
        mark.unlink(missing_ok=True)
    early[-1].with_name(f"{early[-1].stem.split('-')[1]}.end.log").touch()
    for path in set(place.pieces()) - set(early):
        path.unlink()
    assert re.search("are missing|log archive ends before", place.run("history", status=1).stderr)


def test_history_fails_if_a_backup_is_newer_than_the_log(place: Place, client: RedisClient) -> None:
    place.await_stored()
    place.schedule("--log-lag", "off")
    client.insist("SET", "unlisted", 1)
    place.run("backup", "now")
    assert "log archive ends before" in place.run("history", place.address, status=1).stderr


def test_verify_and_undo_name_what_is_damaged(place: Place, client: RedisClient) -> None:
    client.insist("SET", "a", 1)
    undo = undoing(place, "--command", "set")
    piece = next(piece for piece in place.pieces() if b"SET" in piece.read_bytes())
    place.run("backup", "now")
    assert result(place, "backup", "verify")["restored"].startswith("2 keys")
    for path in [piece, *place.folder.glob("*/*.snapshot")]:
        whole = path.read_bytes()
        path.write_bytes(whole[:-1])
        assert path.name in place.run("backup", "verify", place.address, status=1).stdout
        assert path != piece or piece.name in place.run(*undo, status=1).stderr
        path.write_bytes(whole)
    away = place.folder.rename(place.cluster.folder / "away")
    assert not result(place, "backup", "verify", status=1)["sound"]
    for path in away.glob("*/*.log"):
        path.unlink()
    assert "no log segments" in place.run("backup", "verify", away.as_uri(), status=1).stdout


def test_an_unreadable_folder_names_the_permission(raftnode: Path, tmp_path: Path) -> None:
    (folder := tmp_path / "c1234567890abc").mkdir(mode=0)
    # Root reads every folder, unless it gives up that right.
    prefix = ["setpriv", "--bounding-set", "-dac_override,-dac_read_search"] if os.geteuid() == 0 else []
    for command in (["backup", "list"], ["history"], ["snapshot", "inspect"]):
        done = subprocess.run([*prefix, raftnode, *command, tmp_path.as_uri()], capture_output=True, check=False)
        assert (done.returncode, b"permission to read" in done.stderr) == (64, True)
    folder.rmdir()
