"""Volumes, snapshot files and backups of a release, and what a node that opens them has to answer."""

import hashlib
import json
import os
import shutil
import subprocess
import tarfile
from pathlib import Path

from harness.clients import JSON, JSONClient, RedisClient
from harness.cluster import Cluster, Node
from harness.state import data_digest

from . import large
from .level5 import LIBRARY, back_up
from .level7 import await_stored_log
from .level8 import DESCRIBED
from .level11 import ALL_RIGHTS, OWN_LIBRARY
from .limits import many_keys
from .recorder import config_requests
from .sites import SPLIT, await_standby, operate

# Version 0.2 doesn't know the later ones of these commands, so they are not asked of its files.
WRITES = """SET text# value; INCRBY count 7; SET timed# v EXAT 7258118400; PFADD visitors a b #; BF.MADD filter a #
    SETBIT bits 1# 1; HSET hash f# v; SADD set m#; ZADD zset # m#; RPUSH list e#; XADD stream #-1 f v
    XGROUP CREATE stream g# 0; XREADGROUP GROUP g# c STREAMS stream >"""
READS = """DBSIZE; MGET text1 text2 count json1 json2 after k19999; EXPIRETIME timed1; EXPIRETIME timed2
    PFCOUNT visitors; BF.MEXISTS filter 1 2 3; BITCOUNT bits; HGETALL hash; SMEMBERS set; ZRANGE zset 0 -1 WITHSCORES
    LRANGE list 0 -1; XRANGE stream - +; XPENDING stream g2; FCALL_RO look 1 count; AUTH app secret; ACL WHOAMI"""

# What version 0.4 has added to a state, and the questions about it.
LEVEL_6_WRITES = "GEOADD places 13.4 52.5 a; HPEXPIREAT hash 7258118400000 FIELDS 1 f1; SET gone 1; DEL gone"
LEVEL_6_SETTINGS = "work-limit=2s maxmemory=1gb maxmemory-policy=volatile-ttl notify-keyspace-events=KEg"
LEVEL_6_READS = """GEOPOS places a; HPEXPIRETIME hash FIELDS 2 f1 f2; STRLEN large; CONFIG GET work-limit
    CONFIG GET maxmemory; CONFIG GET maxmemory-policy; CONFIG GET notify-keyspace-events"""

# What version 0.9 has added. The last questions are those of an owner.
LEVEL_11_READS = """SELECT 2; GET moved; SELECT gone; EXISTS s; SELECT shop; SCARD deleted; config get maxmemory
    AUTH shop secret; FUNCTION LIST WITHCODE; KEYS *; GET own"""

# What version 0.10 has added. No key with versions ends up deleted, because a node drops those after 30 days.
LEVEL_12_WRITES = """SELECT 0; JSON.SET document# $ {"n":1.50,"list":[#],"s":"é"}; JSON.ARRAPPEND document1 list #
    XADD jobs #-1 f v; XGROUP CREATE jobs g# 0; XREADGROUP GROUP g# c STREAMS jobs >; XNACK jobs g# FAIL IDS 1 #-1
    XCFGSET jobs IDMP-MAXSIZE 7; SELECT 3; SET setting a#; APPEND setting b; DEL again; SET again #
    SET timed # EX 3000000000; JSON.MERGE config $ {"pool":{"size":#},"of#":true}; JSON.NUMINCRBY config pool.size 10
    HSET hash f #; SET erased secret#; SET erased public#"""
LEVEL_12_READS = """SELECT 0; JSON.GET document1; JSON.GET document2 $.list[*]; JSON.TYPE document1 $.*
    XPENDING jobs g1; XPENDING jobs g2; SELECT 3; JSON.GET config; MGET setting again erased; SELECT 0"""
VERSIONED_KEYS = ("older", "setting", "again", "timed", "config", "hash", "erased")
LOGIN = {"type": "login", "user": "app", "password": "secret"}


def commands(text: str) -> list[str]:
    return [line.strip() for line in text.replace(";", "\n").splitlines()]


def write(node: Node, number: int) -> None:
    with node.redis() as redis, node.json() as client:
        redis.pipeline(
            command.split() for command in commands(WRITES.replace("#", str(number)))
        )
        if node.status().get("level", 0) >= 8:
            redis.pipeline(
                [*large.writes(number), ["FUNCTION", "LOAD", "REPLACE", DESCRIBED]]
            )
        session = client.insist({"type": "session"})["session"]
        client.insist(
            {
                "type": "put",
                "key": f"json{number}",
                "value": {"a": [number]},
                "session": session,
                "seq": 1,
            }
        )


def keep_versions(node: Node) -> None:
    """Lets database 3 keep versions, among them one of a value from before the setting."""
    with node.redis() as redis, node.json() as client:
        redis.pipeline([["SELECT", 3], ["SET", "older", 1]])
        client.insist({"type": "config", "namespace": "3", "value": {"keep-versions": "5", "maxmemory": "10mb"}})


def write_documents(node: Node, number: int) -> list[str]:
    """Changes documents and keys with versions, and returns the questions about them."""
    with node.redis() as redis, administrator(node) as client:
        redis.call("AUTH", "app", "secret")
        for command in commands(LEVEL_12_WRITES.replace("#", str(number))):
            redis.insist(*command.split())
        moment = client.insist({"type": "erase_versions", "namespace": "3", "key": "erased"})["revision"]
        client.insist({"type": "put_path", "namespace": "3", "key": "config", "path": "pool.size", "value": 0})
        client.insist({"type": "revert", "namespace": "3", "key": "config", "to": moment})
        client.insist({"type": "put", "namespace": "3", "key": "setting", "value": [number]})
    requests: list[JSON] = [
        *({"type": "history", "key": key} for key in VERSIONED_KEYS),
        {"type": "get_at", "key": "setting", "at": moment},
        {"type": "diff", "prefix": "", "from": moment},
        {"type": "get_path", "key": "config", "path": "$.pool"},
    ]
    return [*commands(LEVEL_12_READS), *(json.dumps({**request, "namespace": "3"}) for request in requests)]


def split_off(node: Node) -> None:
    """Moves database 2 to another cluster."""
    with node.redis() as client:
        client.pipeline([["SELECT", 2], ["SET", "moved", 1]])
    with Cluster(node.executable, 1, arguments=["--site", "west", "--join", node.address]):
        await_standby(node)
        operate(node, *SPLIT)
    node.await_quiet_log()


def add_owners(node: Node) -> None:
    """Gives two owners keys, code and a limit, and removes one of them."""
    with node.redis() as client, administrator(node) as operator:
        operator.insist(*config_requests("outage-replies=loading"))
        for name in ("shop", "gone"):
            client.insist("AUTH", "app", "secret")
            client.insist("ACL", "SETUSER", name, *ALL_RIGHTS, f"db={name}", "owner")
            operator.insist({"type": "config", "namespace": name, "name": "maxmemory", "value": "50mb"})
            client.insist("AUTH", name, "secret")
            client.insist("FUNCTION", "LOAD", OWN_LIBRARY)
            client.insist("SCRIPT", "LOAD", "return 1")
            client.insist("FCALL", "add", 1, "own", 7)
            client.insist("SADD", "deleted" if name == "shop" else "s", *range(2_000))
            client.insist("DEL", "deleted")
        operator.insist({"type": "namespace", "action": "remove", "namespace": "gone"})
    node.await_quiet_log()


def answers(client: RedisClient, questions: list[str]) -> dict[str, str]:
    """Asks Redis commands, and requests of the JSON protocol, whose revision is left out because it advances."""

    def brief(reply: bytes) -> str:
        return (
            reply.decode("latin-1")
            if len(reply) < 1_000
            else f"SHA-256 {hashlib.sha256(reply).hexdigest()}"
        )

    def answer(question: str) -> str:
        if not question.startswith("{"):
            return brief(client.call(*question.split()).raw)
        with JSONClient(client.socket.getpeername()[1]) as reader:
            reader.ask(LOGIN)
            reply = reader.ask(json.loads(question))
        return json.dumps(reply.get("data", reply))

    return {question: answer(question) for question in questions}


def administrator(node: Node) -> JSONClient:
    """Returns a client that may copy the data. The login fails where there are no users, and isn't needed there."""
    client = node.json()
    client.ask(LOGIN)
    return client


def observe(node: Node, questions: list[str]) -> JSON:
    with node.redis() as redis, administrator(node) as client:
        return {
            "replies": answers(redis, questions),
            "digest": data_digest(client.snapshot()[1]),
        }


def pack(source: Path, path: Path) -> None:
    def anonymous(member: tarfile.TarInfo) -> tarfile.TarInfo:
        member.uid, member.gid, member.uname, member.gname = 0, 0, "", ""
        return member

    # Only xz finds the bytes that the directories of several nodes share.
    with tarfile.open(path, "w:xz") if path.suffix == ".xz" else tarfile.open(path, "w:gz") as archive:
        archive.add(source, "content", filter=anonymous)


def expectation(archive: Path) -> Path:
    return archive.with_name(archive.name.replace(".tar.gz", ".json"))


def cluster_for(executable: Path, kind: str, *options: str, starts: bool = True) -> Cluster:
    """The node that writes or opens a kind of file. The store `log` would name its directory after its address."""
    if kind == "volume-log":
        return Cluster(executable, 1, store="log", arguments=["--volume", "data", *options], starts=starts)
    return Cluster(executable, 1, arguments=options, starts=starts)


def record(executable: Path, kind: str, path: Path) -> None:
    """Writes a `volume`, a `volume-log` of that store, a `snapshot`, a `backup`, or a backup with a `stored-log`.

    The volumes and the last have entries that are only in their log.
    """
    with cluster_for(executable, kind) as cluster:
        node = cluster.nodes[0]
        write(node, 1)
        if has_documents := node.status().get("level", 0) >= 12:
            keep_versions(node)
            write_documents(node, 1)
        if has_owners := node.status().get("level", 0) >= 11:
            split_off(node)
        node.stop()
        cluster.start()
        if kind == "stored-log":
            with node.json() as operator:
                back_up(node, operator)
        write(node, 2)
        with node.redis() as client:
            questions = commands(READS)
            has_users = not client.call(
                "ACL", "SETUSER", "app", "on", ">secret", "~*", "&*", "+@all"
            ).is_error
            if has_users:
                client.insist("AUTH", "app", "secret")
                client.insist("FUNCTION", "LOAD", LIBRARY)
            else:
                questions = questions[: questions.index("HGETALL hash")]
            if node.status().get("level", 0) >= 6:
                for command in commands(LEVEL_6_WRITES):
                    client.insist(*command.split())
                with administrator(node) as operator:
                    for request in config_requests(LEVEL_6_SETTINGS):
                        operator.insist(request)
                # It travels in parts.
                client.insist("SET", "large", "x" * (3 << 20))
                questions += commands(LEVEL_6_READS)
            if has_large_values := node.status().get("level", 0) >= 8:
                questions += [*commands(large.READS), "FCALL told 0"]
            if has_owners:
                add_owners(node)
                questions += write_documents(node, 2) if has_documents else []
                questions += commands(LEVEL_11_READS)
            if kind == "volume":
                client.call(*many_keys(20_000))
            client.insist("SET", "after", 1)
        if kind == "volume-log":
            # With this store, the copy that gives the digest would become the volume's snapshot.
            node.kill()
            shutil.copytree(node.volume, node.folder / "crashed")
            cluster.start()
        expected = observe(node, questions)
        source = node.folder / {"volume": "data", "volume-log": "crashed", "snapshot": "saved"}.get(kind, "backups")
        if kind == "snapshot":
            run(
                executable,
                "snapshot",
                "save",
                source,
                "--ip",
                node.address,
                *["--user", "app"] * has_users,
            )
        elif kind == "backup":
            with administrator(node) as operator:
                back_up(node, operator)
        elif kind == "stored-log":
            with administrator(node) as operator:
                await_stored_log(operator)
        node.kill()
        pack(source, path)
        if has_large_values:
            cluster.start()
            with node.redis() as client:
                expected["afterwards"] = answers(
                    client, commands(f"{large.CHANGES}; {large.READS}")
                )
        expectation(path).write_text(json.dumps(expected, indent=2) + "\n")


def run(executable: Path, *arguments: str | Path) -> None:
    environment = {**os.environ, "RAFTNODE_PASSWORD": "secret"}
    result = subprocess.run(
        [executable, *arguments],
        env=environment,
        check=False,
        capture_output=True,
        text=True,
        timeout=120,
    )
    if result.returncode:
        raise RuntimeError(
            f"{arguments[0]} ended with status {result.returncode}: {result.stdout}{result.stderr}"
        )
