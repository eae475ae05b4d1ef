"""Moves data between a real Redis and real nodes, and compares it.

REDIS_SERVER names another executable of Redis or Valkey than `redis-server`.
"""

import itertools
import json
import os
import random
import re
import signal
import subprocess
import threading
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from harness.clients import Command, RedisClient
from harness.cluster import Cluster, Node, eventually, free_ports
from harness.dumps import sealed
from harness.redis_server import FAR_FUTURE, LIBRARY, RedisServer, contents, insist_all, sample, value

ROOT = Path(__file__).resolve().parents[2]
SERVER = os.environ.get("REDIS_SERVER", "redis-server")
# A dump of Redis 8.8, of a hash whose field "a" expires.
EXPIRING_HASH = bytes.fromhex("1900d8c32cbb030000161600000003008161020101f400d8c32cbb03000009ff0e00953cc9e86a1202b2")


def run(node: Node, *arguments: object, status: int = 0, stdin: bytes = b"", **environment: str) -> str:
    """Runs a command of raftnode, and returns all that it prints."""
    command = [str(node.executable), *map(str, arguments), "--ip", node.address, "--patience", "60"]
    result = subprocess.run(command, input=stdin, capture_output=True, env=os.environ | environment, check=False)
    output = (result.stdout + result.stderr).decode()
    assert result.returncode == status, f"{arguments} ended with {result.returncode}: {output}"
    return output


def same(one: RedisClient, other: RedisClient) -> None:
    first, second = contents(one), contents(other)
    assert len(first) > 1
    for key in first.keys() | second.keys():
        assert first.get(key) == second.get(key), f"{key}:\n{str(first.get(key))[:900]}\n{str(second.get(key))[:900]}"


def same_after_loading(file: Path, expected: RedisClient) -> None:
    subprocess.run([SERVER.removesuffix("-server") + "-check-rdb", file], check=True, capture_output=True)
    with RedisServer(SERVER, "--sanitize-dump-payload", "yes", file=file) as loaded, loaded.client() as client:
        same(expected, client)


def is_later_server(client: RedisClient) -> bool:
    """Whether the server packs the lengths in streams as Redis 8.8 and Valkey 9.1 do."""
    facts = dict(line.split(b":", 1) for line in client.insist("INFO", "server").text.splitlines() if b":" in line)
    name, first = (b"valkey_version", [9, 1]) if b"valkey_version" in facts else (b"redis_version", [8, 8])
    return [int(number) for number in facts[name].split(b".")] >= first


@contextmanager
def filled(*arguments: str | int) -> Iterator[tuple[RedisServer, RedisClient]]:
    with RedisServer(SERVER, *arguments) as server, server.client() as client:
        insist_all(client, [*sample(1_200), ["FUNCTION", "LOAD", LIBRARY]])
        if not is_later_server(client):
            # Later versions pack this length differently, and can't read their predecessors' form.
            client.insist("XADD", "boundary", "1-1", "f", "x" * 16_378)
        yield server, client


def test_files(raftnode: Path) -> None:
    """Files go in and out whole, and a damaged one changes nothing."""
    with filled() as (server, redis), Cluster(raftnode, 1, store="memory") as cluster:
        node, file = cluster.nodes[0], server.save()
        content = file.read_bytes()
        with node.redis() as client:
            assert "truncated" in run(node, "import", "-", stdin=content[:-9], status=1)
            assert "checksum" in run(node, "import", "-", stdin=content.replace(b"idle", b"idol"), status=1)
            assert client.insist("DBSIZE").text == b"0"
            insist_all(client, [["HSET", "list", "left", "over"], ["RPUSH", "text", "over"]])
            for _ in range(2):
                assert json.loads(run(node, "import", file, "--json"))["libraries"] == 1
            same(redis, client)
            run(node, "export", cluster.folder / "export.rdb")
            same_after_loading(cluster.folder / "export.rdb", redis)
            command = ["redis-cli", "-p", str(node.port), "--rdb", str(cluster.folder / "sync.rdb")]
            subprocess.run(command, check=True, capture_output=True)
            same_after_loading(cluster.folder / "sync.rdb", redis)


def test_lengths(raftnode: Path) -> None:
    """A stream with the lengths that servers encode in two ways is named, and exported in either."""
    with RedisServer(SERVER) as server, Cluster(raftnode, 1, store="memory") as cluster:
        node, redis = cluster.nodes[0], server.client()
        for side in (redis, node.redis()):
            side.insist("XADD", "lengths", "1-1", "f", "x" * 16_378, "g", "x" * 2_097_146)
        for flags in ([], ["--new-streams"]):
            file = cluster.folder / f"export{len(flags)}.rdb"
            assert "--new-streams" in run(node, "export", file, *flags)
            assert (b"x\x7f\xff" in file.read_bytes()) == bool(flags)
            if bool(flags) == is_later_server(redis):
                same_after_loading(file, redis)


def test_dumps(raftnode: Path) -> None:
    """Each side restores the other's dumps. At level 5, a node keeps to its own."""
    with filled("--sanitize-dump-payload", "yes") as (server, redis), Cluster(raftnode, 1, store="memory") as cluster:
        client = cluster.nodes[0].redis()
        for database in (3, 0):
            for side in (redis, client):
                side.insist("SELECT", database)
            for key in [item.text for item in redis.insist("KEYS", "*").items]:
                client.insist("RESTORE", key, 0, redis.insist("DUMP", key).text)
                redis.insist("RESTORE", "back", 0, client.insist("DUMP", key).text, "REPLACE")
                assert value(redis, key) == value(client, key) == value(redis, b"back"), key
            redis.insist("DEL", "back")
        for side in (redis, client):
            insist_all(side, [["PFADD", "count", *range(90, 300)], ["PFMERGE", "merged", "count"]])
        assert value(redis, b"merged") == value(client, b"merged")
        repeated_members(client)
        cluster.nodes[0].json().insist({"type": "put", "key": "json", "value": 1})
        for side in (redis, client):
            side.insist("RESTORE", "number", 0, client.insist("DUMP", "json").text)
            assert side.insist("GET", "number").text == b"1"
        # An array is a document, and this Redis lacks the JSON module.
        cluster.nodes[0].json().insist({"type": "put", "key": "json", "value": [1]})
        assert redis.call("RESTORE", "copy", 0, client.insist("DUMP", "json").text).is_error
        client.insist("RESTORE", "copy", 0, client.insist("DUMP", "json").text)
        assert client.insist("GET", "copy").text == b"[1]"
        assert run(cluster.nodes[0], "get", "copy").strip() == "[1]"


def repeated_members(client: RedisClient) -> None:
    """A dump that repeats a member still makes a sound collection."""
    for count, body in (("SCARD", b"\2\2\1a\1a"), ("HLEN", b"\4\2\1a\0\1a\0"), ("ZCARD", b"\3\2\1a\x011\1a\x012")):
        client.insist("RESTORE", "twice", 0, sealed(body), "REPLACE")
        assert client.insist(count, "twice").text == b"1"
    assert value(client, b"twice") == [(b"a", 2)]


def test_refusals(raftnode: Path) -> None:
    """What can't move is named, the rest moves, and rights hold."""
    limit = ["--value-bytes-max", "2048"]
    with RedisServer(SERVER, "--databases", 20) as server, Cluster(raftnode, 1, store="memory", arguments=limit) as one:
        node, redis = one.nodes[0], server.client()
        insist_all(
            redis, [["SET", "fits", 1], ["SET", "long\n", "x" * 3_000], ["RPUSH", "list", *range(1_500), "x" * 3_000]]
        )
        insist_all(redis, [["SELECT", 2], ["SET", "fits", 2], ["SELECT", 17], ["SET", "high", 17]])
        output = run(node, "import", server.url, status=1)
        assert '"long\\x0a" in database 0' in output and '"list" in database 0' in output, output
        client = node.redis()
        assert [key.text for key in client.insist("KEYS", "*").items] == [b"fits"]
        assert "--flush" in run(node, "import", server.url, "--follow", status=64)
        client.insist("BF.ADD", "filter", "a")
        run(node, "import", ROOT / "Tests/RaftRDBTests/Files/valkey-9.1.rdb", status=1)
        client.insist("SELECT", 9)
        times = client.insist("HPEXPIRETIME", "fields", "FIELDS", 2, "b", "c").items
        assert [int(time.text) for time in times] == [FAR_FUTURE + 5, -1]
        client.insist("RESTORE", "restored", 0, EXPIRING_HASH)
        assert int(client.insist("HPEXPIRETIME", "restored", "FIELDS", 1, "a").items[0].text) == FAR_FUTURE
        client.insist("SELECT", 0)
        output = run(node, "export", one.folder / "all.rdb", status=1)
        assert '"filter"' in output and '"fields"' in output and '"db17"' in output, output
        run(node, "export", one.folder / "one.rdb", "--namespace", "db17")
        with RedisServer(SERVER, file=one.folder / "one.rdb") as loaded:
            assert loaded.client().insist("GET", "high").text == b"17"
        insist_all(
            client, [["ACL", "SETUSER", "root", "on", ">secret", "~*", "&*", "+@all"], ["AUTH", "root", "secret"]]
        )
        insist_all(
            client, [["ACL", "SETUSER", "app", "on", ">word", "~*", "+@all", "-acl", "db=default"], ["DEL", "fits"]]
        )
        output = run(node, "import", server.url, "--user", "app", status=1, RAFTNODE_PASSWORD="word")
        assert '"fits" in database 2' in output and client.insist("GET", "fits").text == b"1", output
        for login in ([], [["AUTH", "app", "word"]]):
            assert node.redis().pipeline([*login, ["SYNC"]])[-1].text.startswith(b"NOPERM")


def test_secure(raftnode: Path) -> None:
    """The source has a password and TLS, and the cluster has a key."""
    with Cluster(raftnode, 1, store="memory", arguments=["--key", "../key"], starts=False) as cluster:
        folder, node, port = cluster.folder, cluster.nodes[0], free_ports(1)[0]
        authority = ROOT / "Tests/EndToEndTests/Programs/authority.sh"
        subprocess.run(["sh", authority, folder, "issue", "redis"], check=True, capture_output=True)
        subprocess.run([raftnode, "key", "new", folder / "key"], check=True, capture_output=True)
        node.start()
        key = ["--key", str(folder / "key")]
        probe = [str(raftnode), "put", "a", "1", "--ip", node.address, *key]
        eventually("the node answers", lambda: not subprocess.run(probe, capture_output=True, check=False).returncode)
        tls = ["--tls-cert-file", f"{folder}/redis.crt", "--tls-key-file", f"{folder}/redis.key"]
        tls += ["--tls-ca-cert-file", f"{folder}/ca.pem", "--tls-port", str(port), "--repl-diskless-sync", "no"]
        with RedisServer(SERVER, *tls, "--requirepass", "p@ss/w") as server:
            insist_all(server.client(), [["AUTH", "p@ss/w"], ["SET", "moved", "yes"]])
            own = ["--source-authority", f"{folder}/ca.pem", "--source-certificate", f"{folder}/redis.pem"]
            url = f"rediss://127.0.0.1:{port}"
            assert "--source-authority" in run(node, "import", url, *key, status=69)
            assert "REDISCLI_AUTH" in run(node, "import", url, *key, *own, status=75)
            assert "--authority" in run(node, "import", url, *own, status=75)
            run(node, "import", url, *key, *own, REDISCLI_AUTH="p@ss/w")
            run(node, "import", f"rediss://default:p%40ss%2Fw@127.0.0.1:{port}/0", *key, *own, "--flush")
            assert "yes" in run(node, "get", "moved", *key)
            assert "1 key," in run(node, "export", folder / "out.rdb", *key)


def writes(draw: random.Random) -> list[Command]:
    """Writes of all types. Some fail, and Redis passes many on in another form."""
    n, k = draw.randrange(40), draw.randrange(3)
    choices: list[list[Command]] = [
        [["SET", f"text{k}", n, "EX", 100_000], ["APPEND", f"text{k}", "x"], ["INCRBYFLOAT", "float", "0.25"]],
        [["SET", f"brief{n}", n, "PX", 20], ["INCR", "counter"], ["SETBIT", "bits", n, k % 2]],
        [["RPUSH", f"list{k}", n, n], ["LPOP", f"list{k}"], ["BLMOVE", "list0", "list1", "LEFT", "RIGHT", "0.001"]],
        [["SADD", f"set{k}", n, -n], ["SPOP", f"set{k}"], ["SUNIONSTORE", "union", "set0", "set1"]],
        [["HINCRBYFLOAT", f"hash{k}", n, "1.5"], ["HDEL", f"hash{k}", n + 1], ["PFADD", "count", draw.random().hex()]],
        [["ZINCRBY", f"scores{k}", "0.1", n], ["ZPOPMIN", "scores0"], ["GEOADD", "places", n, k, n]],
        [["XADD", "events", "MAXLEN", "~", 20, "*", "n", n], ["XGROUP", "CREATE", "events", "group", 0]],
        [["XREADGROUP", "GROUP", "group", k, "COUNT", 2, "STREAMS", "events", ">"]],
        [["XAUTOCLAIM", "events", "group", "thief", 0, 0, "COUNT", 1], ["PUBLISH", "channel", n]],
        [["MULTI"], ["RENAME", f"text{k}", "renamed"], ["MOVE", f"hash{k}", 5], ["COPY", "places", "near"], ["EXEC"]],
        [["EVAL", "return redis.call('lpush', KEYS[1], redis.call('time')[2])", 1, "times"]],
        [["SELECT", k]],
    ]
    return draw.choice(choices)


@pytest.mark.heavy
def test_follow(raftnode: Path) -> None:
    """A Redis under constant writes is followed and compared, and its data comes back the same."""
    with filled() as (server, redis), Cluster(raftnode, 3) as cluster:
        is_over, count = threading.Event(), itertools.count()

        def write() -> None:
            draw, writer = random.Random(1), server.client()
            while not is_over.wait(0.005):
                writer.pipeline(writes(draw))
                next(count)

        def await_writes() -> None:
            goal = next(count) + 250
            eventually("the source gets writes", lambda: next(count) > goal)

        def listen() -> None:
            assert importer.stdout
            for line in importer.stdout:
                if state := json.loads(line).get("state"):
                    states.append(state)

        def await_state(*wanted: str) -> None:
            """Only the latest state counts. A pause of the writer leaves a "safe" behind that no longer holds."""

            def is_reached() -> bool:
                assert importer.poll() is None, f"the importer has ended after {states}"
                return bool(states) and states[-1] in wanted

            eventually(f"the importer says one of {wanted}", is_reached, 300)

        states: list[str] = []
        writer = threading.Thread(target=write, daemon=True)
        writer.start()
        leader = cluster.await_leader()
        node = next(node for node in cluster.nodes if node is not leader)
        command = [str(raftnode), "import", server.url, "--follow", "--json", "--ip", node.address, "--patience", "60"]
        with subprocess.Popen(command, stdout=subprocess.PIPE) as importer, node.redis() as client:
            listener = threading.Thread(target=listen, daemon=True)
            listener.start()
            try:
                await_state("following")
                await_writes()
                assert redis.insist("CLIENT", "KILL", "TYPE", "replica").text == b"1"
                # This is more work than a node does at once.
                redis.insist("SADD", "wide", *range(27_000))
                await_writes()
                renew_while_stopped(importer, redis, client)
                await_state("following", "behind")
                is_over.set()
                writer.join()
                await_state("safe")
                same(redis, client)
                redis.insist("SET", "last", "write")
                importer.send_signal(signal.SIGINT)
                assert importer.wait(60) == 0
            finally:
                importer.kill()
                listener.join()
            assert client.insist("GET", "last").text == b"write"
            run(node, "export", cluster.folder / "export.rdb")
            same_after_loading(cluster.folder / "export.rdb", redis)
        insist_all(redis, [["FLUSHALL"], ["SET", "short", "string"]])
        # During an election, or if the leader is slow to answer, the importer rightly stays with the given node.
        eventually("the importer uses the leader", lambda: imports_at_leader(cluster, server.save()))


def imports_at_leader(cluster: Cluster, file: Path) -> bool:
    """Whether the strings of a file arrive at the leader, although the importer is given a follower."""
    leader = cluster.await_leader()
    with leader.redis() as client:

        def calls() -> list[bytes]:
            return re.findall(rb"cmdstat_mset:calls=(\d+)", client.insist("INFO", "commandstats").text)

        before = calls()
        run(next(node for node in cluster.nodes if node is not leader), "import", file)
        return calls() != before


def renew_while_stopped(importer: subprocess.Popen[bytes], redis: RedisClient, client: RedisClient) -> None:
    """A key expires in the cluster, because the change that renews it is late."""
    redis.transaction([["HSET", "session", "old", 1], ["PEXPIRE", "session", 600_000]])
    eventually("the session arrives", lambda: client.insist("EXISTS", "session").text == b"1")
    redis.insist("PEXPIRE", "session", 2_000)
    eventually("its time arrives", lambda: int(client.insist("PTTL", "session").text) < 10_000)
    importer.send_signal(signal.SIGSTOP)
    redis.transaction([["HSET", "session", "new", 2], ["PEXPIREAT", "session", FAR_FUTURE]])
    eventually("it expires in the cluster", lambda: client.insist("EXISTS", "session").text == b"0")
    importer.send_signal(signal.SIGCONT)
