"""The directories of three nodes that were killed under load, their backups, and their acknowledged writes."""

import json
import shutil
import socket
import subprocess
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path

from harness.clients import JSON, Command, RedisClient
from harness.cluster import Cluster, eventually
from harness.load import Load
from harness.releases import is_since

from . import large
from .files import answers, commands, keep_versions, pack, write_documents
from .level5 import BACKUP_PLACE
from .level7 import await_stored_log

# The members' addresses are in their directories. These are below the ports that the system hands out.
FIRST_PORT = 23_000
READS = "HLEN H; HGET H m1400; SORT_RO S ALPHA; ZRANGE Z 0 -1 WITHSCORES; LRANGE L 0 -1"


class StringLoad(Load):
    """Version 0.2 has no collections and no scripts."""

    def transaction(self, writer: int, number: int) -> list[Command]:
        return [["APPEND", f"written-{writer}", f"{number} "], ["INCR", "count"], ["PFADD", "visitors", number]]

    def stored(self, client: RedisClient, writer: int) -> list[int]:
        return [int(word) for word in client.insist("MGET", f"written-{writer}").items[0].text.split()]


def load_of(version: str, cluster: Cluster, first_number: int = 1) -> Load:
    return (StringLoad if version == "0.2.0" else Load)(cluster, first_number)


@contextmanager
def cluster_of(version: str, executable: Path) -> Iterator[Cluster]:
    """Three stopped nodes at the addresses of a release's recording, whose backups go to one directory."""
    first = FIRST_PORT + 10 * int(version.split(".")[1])
    ports = range(first, first + 3)
    with ExitStack() as stack:
        for port in ports:
            # This fails if another program listens there, which the nodes would take for a member.
            holder = stack.enter_context(socket.socket())
            holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
            holder.bind(("127.0.0.1", port))
        cluster = stack.enter_context(Cluster(executable, ports=ports, starts=False))
        (cluster.folder / "backups").mkdir()
        for node in cluster.nodes:
            (node.folder / "backups").symlink_to("../backups")
        yield cluster


def record(version: str, executable: Path, path: Path) -> None:
    """Some writes are in the stored states, the others only in the logs."""
    with cluster_of(version, executable) as cluster:
        cluster.start()
        eventually("all nodes vote at one level", cluster.is_settled)
        if version != "0.2.0":
            eventually("the level has risen", lambda: cluster.nodes[0].status()["level"] >= 5)
        with load_of(version, cluster) as load:
            expected = {"replies": add_large_values(cluster) if version != "0.2.0" else {}}
            if has_documents := is_since(version, "0.10.0"):
                keep_versions(cluster.await_leader())
                write_documents(cluster.await_leader(), 1)
            load.await_writes(20)
            for node in cluster.nodes:
                node.stop()
                node.start()
                node.await_ready()
            load.await_writes(20)
            if has_documents:
                questions = write_documents(cluster.await_leader(), 2)
                with cluster.await_leader().redis() as client:
                    expected["replies"] |= answers(client, questions)
            expected |= back_up(version, cluster, load) if version != "0.2.0" else {}
            load.await_writes(20)
            leader = cluster.nodes.index(cluster.await_leader())
            cluster.kill()
        content = cluster.folder / "content"
        for number, node in enumerate(cluster.nodes):
            shutil.copytree(node.volume, content / f"node-{number}")
        shutil.move(cluster.folder / "backups", content)
        (content / "expected.json").write_text(json.dumps(expected | {"leader": leader, "writes": load.acknowledged}))
        pack(content, path)


def add_large_values(cluster: Cluster) -> JSON:
    """Adds collections that later levels convert, and returns the replies to reads."""
    with cluster.await_leader().redis() as client:
        for words in large.writes(1):
            if words[0] in ("HSET", "SADD", "ZADD", "RPUSH"):
                client.insist(*words)
        return answers(client, commands(READS))


def back_up(version: str, cluster: Cluster, load: Load) -> JSON:
    """Returns the writes that the backup must have, and from 0.5 on those that the log archive must have."""
    found = {"backup": [list(numbers) for numbers in load.acknowledged]}
    has_archive = version not in ("0.3.0", "0.4.0")
    leader = cluster.await_leader()
    schedule = ["backup", "schedule", BACKUP_PLACE, *["--log-lag", "1s"] * has_archive, "--ip", leader.address]
    subprocess.run([leader.executable, *schedule], cwd=leader.folder, check=True, stdout=subprocess.DEVNULL)
    with leader.json() as client:
        eventually("a backup is complete", lambda: client.insist({"type": "backup"})["data"]["last"])
        if has_archive:
            load.await_writes(20)
            found["archive"] = [list(numbers) for numbers in load.acknowledged]
            await_stored_log(client)
    return found
