"""What Redis 8 and Valkey 9 have added. The newest real servers are the control."""

import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

import pytest
from comparison import coverage, replies
from harness.clients import RedisClient
from harness.cluster import Cluster, Node, eventually
from harness.dumps import sealed
from harness.redis_server import RedisServer, contents, fields, plain

ROOT = Path(__file__).resolve().parents[2]
# XADD continues after this ID, so its choice is the same on all servers.
LATE = "9000000000000"
GROUP = "XADD s 1 a 1; XADD s 2 a 2; XADD s 3 a 3; XGROUP CREATE s g 0; XREADGROUP GROUP g c COUNT 2 STREAMS s >"
REDIS_CASES = [
    f"{GROUP}; XCLAIM s g c 0 2 IDLE 9000000; XREADGROUP GROUP g d COUNT 9 BLOCK 100 CLAIM 900000 STREAMS s >",
    f"{GROUP}; XNACK s g FAIL IDS 2 2 1; XPENDING s g - + 9; XREADGROUP GROUP g d CLAIM 100 STREAMS s >",
    f"{GROUP}; XACK s g 2; XTRIM s MAXLEN 0 ACKED; XRANGE s - +; XTRIM s MAXLEN 0 DELREF; XPENDING s g",
    f"{GROUP}; XNACK s g x IDS 1 1; XNACK s g FAIL IDS 2 1; XNACK s g FAIL IDS 0 1; XREAD CLAIM 1 STREAMS s 0",
    f"XADD orders {LATE} a 0; XADD orders KEEPREF MAXLEN 10 * a 1; XRANGE orders - +",
    "XADD s IDMP p m 5-1 a 1; XADD s IDMP '' m * a 1; XADD s IDMP p '' * a 1; XADD s IDMPAUTO p IDMP p m * a 1",
    "XCFGSET s IDMP-MAXSIZE 1; XADD s 1 a 1; XCFGSET s; XCFGSET s IDMP-MAXSIZE 0; XCFGSET s IDMP-MAXSIZE 1 x",
    "INCREX n BYINT 5 UBOUND 3; INCREX n BYINT 5 UBOUND 3 SATURATE EX 900; TTL n; INCREX n EXAT 1; EXISTS n",
    "MSETEX 2 a 1 b 2 NX EX 900; MSETEX 2 a 3 c 4 XX; MGET a b c; TTL b; COMMAND GETKEYS MSETEX 2 a 1 b 2 NX",
    "ACL SETUSER app -msetex -vadd -@array; ACL DELUSER app; EVAL 'return redis.REDIS_VERSION_NUM >= 0x80800' 0",
]


def server(name: str, *arguments: str, file: Path | None = None) -> RedisServer:
    subprocess.run([ROOT / "Scripts/install-redis.sh", name], check=True)
    return RedisServer(str(ROOT / ".build" / name / "bin/redis-server"), *arguments, file=file)


@pytest.fixture(scope="module")
def shared(raftnode: Path) -> Iterator[Node]:
    with Cluster(raftnode, 1, store="memory") as cluster:
        yield cluster.await_leader()


@pytest.fixture
def node(shared: Node) -> Node:
    with shared.redis() as client:
        client.insist("FLUSHALL")
    return shared


def requests(text: str) -> list[list[str]]:
    return [shlex.split(line) for line in text.split(";")]


def fill(client: RedisClient, text: str) -> None:
    for words in requests(text):
        client.insist(*words)


def agree(redis: RedisClient, client: RedisClient, text: str) -> None:
    for words in requests(text):
        expected, found = redis.call(*words), client.call(*words)
        assert replies.agree(words, expected, found, 300_000), replies.contrast(words, expected, found, 300_000)


def command(node: Node, *arguments: object) -> subprocess.CompletedProcess[str]:
    line = [str(node.executable), *map(str, arguments), "--ip", node.address, "--patience", "60"]
    return subprocess.run(line, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, check=False)


@pytest.mark.parametrize("name", ["redis-server", "valkey-server"])
def test_coverage(node: Node, name: str) -> None:
    """Each command and option is implemented, or listed as absent, and rules can name it."""
    with server(name) as other, other.client() as control, node.redis() as client:
        assert list(coverage.gaps(control, client)) == []


def test_replies(node: Node) -> None:
    with server("redis-server") as other, other.client() as redis, node.redis() as client:
        for case in REDIS_CASES:
            agree(redis, client, f"FLUSHALL; {case}")
        assert fields(client.insist("HELLO"))[b"version"].text == b"8.8.0"
        assert b"redis_version:8.8.0" in client.insist("INFO", "server").text
        for name, kind in ("ARSET", "arrays"), ("VADD", "vector sets"), ("TS.ADD", "time series"):
            assert client.call(name, "k").text.decode() == f"ERR unknown command '{name}': raftnode has no {kind}"


def test_waiting_claims(node: Node) -> None:
    """A consumer that waits gets an entry once it is idle, or released."""
    with server("redis-server") as other:
        for connect in other.client, node.redis:
            with connect() as client, connect() as waiter:
                fill(client, f"{GROUP}; XREADGROUP GROUP g c STREAMS s >; XACK s g 2 3; XCLAIM s g c 0 1")
                reply = waiter.insist(*"XREADGROUP GROUP g d CLAIM 300 BLOCK 0 STREAMS s >".split())
                [(entry, _, idle, count)] = (each.items for each in reply.items[0].items[1].items)
                assert (entry.text, count.text) == (b"1-0", b"2") and int(idle.text) >= 300
                waiter.send(requests("XREADGROUP GROUP g e CLAIM 9000000 BLOCK 0 STREAMS s >"))
                eventually("it waits", lambda: b"blocked_clients:1" in client.insist("INFO", "clients").text)
                fill(client, "XNACK s g FAIL IDS 1 1")
                assert waiter.read().items[0].items[1].items[0].items[0].text == b"1-0"
                assert waiter.call(*"XREADGROUP GROUP g e CLAIM 9000000 BLOCK 20 STREAMS s >".split()).raw == b"*-1\r\n"


# Each length takes another path through the digest of IDMPAUTO.
MESSAGES = "; ".join(
    [f"XADD s IDMPAUTO p * '' '{'v' * length}'" for length in (0, 1, 8, 9, 60, 120, 121, 200, 232, 233, 3000)]
    + ["XADD s IDMPAUTO p * a 1 b 2 a 1", "XADD s IDMP q m * a 1"]
)
STATE = f"{GROUP}; XNACK s g FATAL IDS 2 2 1; XDEL s 1; XADD s {LATE} a 1; XCFGSET s IDMP-MAXSIZE 50; {MESSAGES}"
STATE += f"; XDEL s {LATE}-2"
PROBES = f"{MESSAGES}; XLEN s; XPENDING s g - + 9; XREADGROUP GROUP g d CLAIM 0 COUNT 2 STREAMS s >"


def test_dumps(node: Node) -> None:
    """Released entries and messages survive a dump in both directions."""
    with server("redis-server") as other, other.client() as redis, node.redis() as client:
        agree(redis, client, STATE)
        dumps = [side.insist("DUMP", "s").text for side in (client, redis)]
        for side, dump in zip((redis, client), dumps, strict=True):
            side.insist("RESTORE", "s", 0, dump, "REPLACE")
        agree(redis, client, PROBES)


@pytest.mark.parametrize("source", ["file", "log"])
def test_imports(node: Node, source: str) -> None:
    with server("redis-server", "--appendonly", "yes", "--appendfsync", "always") as other, other.client() as redis:
        fill(redis, f"{STATE}; {MESSAGES}; XADD t DELREF MAXLEN ~ 9 1 a 1; INCREX n EX 900; MSETEX 1 a 1 EX 900")
        result = command(node, "import", other.save() if source == "file" else other.folder / "appendonlydir")
        assert result.returncode == 0, result.stdout
        with node.redis() as client:
            assert contents(client) == contents(redis)
            agree(redis, client, PROBES)


def test_live_import(node: Node) -> None:
    with server("redis-server") as other, other.client() as redis, node.redis() as client:
        fill(redis, "SET first 1")
        line = [str(node.executable), "import", other.url, "--follow", "--ip", node.address]
        with subprocess.Popen(line, stdout=subprocess.DEVNULL) as importer:
            try:
                eventually("the import follows", lambda: client.call("GET", "first").text == b"1")
                fill(redis, f"{STATE}; {MESSAGES}; SET last 1")
                eventually("the import has all", lambda: client.call("GET", "last").text == b"1")
            finally:
                importer.kill()
        agree(redis, client, PROBES)


def test_exports(node: Node, tmp_path: Path) -> None:
    """Without the flag, the file suits earlier servers, and the command says what it lacks."""
    with node.redis() as client:
        fill(client, STATE)
        result = command(node, "export", tmp_path / "plain.rdb")
        assert result.returncode != 0 and "--whole-streams" in result.stdout
        with server("redis-7.4", file=tmp_path / "plain.rdb") as old, old.client() as redis:
            assert redis.insist("XPENDING", "s", "g").items[0].text == b"2"
        assert command(node, "export", tmp_path / "whole.rdb", "--whole-streams").returncode == 0
        with server("redis-server", file=tmp_path / "whole.rdb") as other, other.client() as redis:
            agree(redis, client, PROBES)


def test_arrays_are_named(node: Node) -> None:
    with server("redis-server") as other, other.client() as redis, node.redis() as client:
        fill(redis, f"ARSET list 5 1 2.5 short {'long' * 20}; ARINSERT ring a b; SET kept 1")
        result = command(node, "import", other.save())
        assert result.returncode != 0 and result.stdout.count("raftnode has no arrays") == 2, result.stdout
        assert plain(client.insist("KEYS", "*")) == [b"kept"]


def test_compact_hashes(node: Node, tmp_path: Path) -> None:
    """The bytes follow the format of Redis 8.10: a template, and a hash that refers to it."""
    file = tmp_path / "dump.rdb"
    file.write_bytes(b"REDIS0015\xf2\x00\x02\x01a\x01b\xfe\x00\x20\x01h\x00\x01x\x01y\xff" + bytes(8))
    assert command(node, "import", file).returncode == 0
    with node.redis() as client:
        client.insist("RESTORE", "copy", 0, sealed(b"\x1f\x01\x02\x01a\x01b\x01x\x01y"))
        for key in "h", "copy":
            assert plain(client.insist("HGETALL", key)) == [b"a", b"x", b"b", b"y"]
