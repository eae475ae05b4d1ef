"""Tries Examples/ReplicatedSQLite as real processes: kills and a join under load, a full disk, and a restore."""

import argparse
import hashlib
import json
import os
import random
import re
import shutil
import signal
import sqlite3
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager, suppress
from pathlib import Path
from typing import Any

from harness.cluster import NeverHappened, eventually, free_ports
from harness.operating import operate

PATIENCE = 900
SCHEMA = """
    CREATE TABLE writes (session, sequence, drawn DEFAULT (random()), at DEFAULT (julianday('now')));
    CREATE TABLE bulk (content);
    CREATE TABLE noise AS SELECT CAST(? AS BLOB) AS content"""
ADD_MEBIBYTE = """
    WITH RECURSIVE n (i) AS (SELECT 1 UNION ALL SELECT i + 1 FROM n WHERE i < 64)
    INSERT INTO bulk SELECT substr(content, 1 + abs(random() % 250000), 16384) FROM noise CROSS JOIN n"""


def expect(holds: bool, what: str) -> None:
    if not holds:
        raise NeverHappened(f"it is not true that {what}")


class Node:
    """A process of the example, which answers one request at a time."""

    def __init__(self, executable: Path, root: Path, port: int, peers: list[int]) -> None:
        self.folder, self.log = root / str(port), root / f"{port}.log"
        addresses = [f"127.0.0.1:{each}" for each in dict.fromkeys([port, *peers])]
        self.command = [str(executable), str(self.folder), *addresses]
        self.ip = ("--ip", addresses[0])
        self.lock = threading.Lock()

    def start(self) -> None:
        with self.lock, self.log.open("w") as log:
            self.process = subprocess.Popen(self.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=log)

    def kill(self) -> None:
        self.process.kill()
        self.process.wait()

    def ask(self, **request: object) -> dict[str, Any] | None:
        """Returns the reply, or None if the request may be sent again."""
        with self.lock, suppress(OSError, ValueError):
            assert self.process.stdin and self.process.stdout
            self.process.stdin.write(json.dumps(request).encode() + b"\n")
            self.process.stdin.flush()
            reply: dict[str, Any] = json.loads(self.process.stdout.readline())
            return None if "mayHaveRun" in reply else reply
        return None

    def wait_for(self, pattern: str) -> re.Match[str]:
        def look() -> re.Match[str] | None:
            is_running, text = self.process.poll() is None, self.log.read_text()
            found = re.search(pattern, text)
            expect(is_running or found is not None, f"the node runs:\n{text}")
            return found

        return eventually(f"a node logs '{pattern}'", look, PATIENCE)

    def rows(self, sql: str) -> Iterator[tuple[Any, ...]]:
        """Reads the node's file directly, and leaves its write-ahead log as it is."""
        (file,) = self.folder.glob("machine-*/db.sqlite")
        with closing(sqlite3.connect(f"file:{file}?mode=ro", uri=True)) as database:
            yield from database.execute(sql)

    def figure(self, file: str, name: str) -> int:
        return int(Path(f"/proc/{self.process.pid}/{file}").read_text().split(f"\n{name}:")[1].split()[0])


class Client:
    """A session that repeats each write, at any node, until it has a reply."""

    def __init__(self, nodes: list[Node]) -> None:
        self.nodes, self.sequence = list(nodes), 0
        self.session = self.ask(op="session")["session"]

    def ask(self, **request: object) -> dict[str, Any]:
        reply = eventually("a node answers", lambda: random.choice(self.nodes).ask(**request), 120)
        expect("error" not in reply, f"the request succeeds: {reply}")
        return reply

    def execute(self, sql: str, *arguments: object) -> list[list[Any]]:
        self.sequence += 1
        stamp = {"session": self.session, "sequence": self.sequence}
        return list(self.ask(op="execute", sql=sql, arguments=arguments, **stamp)["rows"])


@contextmanager
def load(nodes: list[Node], acknowledged: list[tuple[Any, ...]]) -> Iterator[None]:
    done = threading.Event()

    def write() -> None:
        client = Client(nodes)
        while not done.wait(0.02):
            sql = "INSERT INTO writes (session, sequence) VALUES (?, ?) RETURNING rowid, *"
            acknowledged.append(tuple(client.execute(sql, client.session, client.sequence)[0]))

    with ThreadPoolExecutor() as pool:
        writers = [pool.submit(write) for _ in range(4)]
        try:
            yield
        finally:
            done.set()
    for writer in writers:
        writer.result()


def fill(stack: ExitStack, nodes: list[Node], mebibytes: int) -> None:
    for node in nodes:
        node.start()
        stack.callback(node.kill)
    client = Client(nodes)
    client.execute(SCHEMA, random.randbytes(150_000).hex())
    for _ in range(mebibytes):
        client.execute(ADD_MEBIBYTE)


def compare(nodes: list[Node], acknowledged: list[tuple[Any, ...]]) -> None:
    digests = set()
    for node in nodes:
        Client([node]).ask(op="query", sql="SELECT 1")
        expect(list(node.rows("SELECT rowid, * FROM writes")) == sorted(acknowledged), "each write is there once")
        digest = hashlib.sha256()
        for row, content in node.rows("SELECT rowid, content FROM bulk"):
            digest.update(b"%d:%b" % (row, content))
        digests.add(digest.digest())
    expect(len(digests) == 1, "the tables are equal")
    print(f"{len(nodes)} files have equal tables, and each of {len(acknowledged)} writes once", flush=True)


def kill_repeatedly(nodes: list[Node], kills: int) -> None:
    restarts = []
    for _ in range(kills):
        time.sleep(random.uniform(0.1, 1))
        node = random.choice(nodes)
        expect(node.process.poll() is None, f"the node runs:\n{node.log.read_text()}")
        node.kill()
        # The first record has a level of one byte, and then the term and the index of the last entry.
        ((progress,),) = node.rows("SELECT value FROM raft_records ORDER BY key LIMIT 1")
        node.start()
        resumed = int(node.wait_for(r"state as of entry (\d+)")[1])
        expect(resumed == int.from_bytes(progress[9:17], "little"), "a node goes on where its file ends")
        recovery = node.wait_for(r"recovered in (\d+) ms: replayed (\d+) log entries")
        restarts.append([int(number) for number in recovery.groups()])
    milliseconds, entries = map(max, zip([0, 0], *restarts, strict=True))
    print(f"{kills} kills: a restart took at most {milliseconds} ms and {entries} entries", flush=True)


def kills_and_join(stack: ExitStack, executable: Path, root: Path, mebibytes: int, kills: int) -> None:
    ports = free_ports(4)
    *nodes, joining = everyone = [Node(executable, root, port, ports[:3]) for port in ports]
    fill(stack, nodes, mebibytes)
    written = max(node.figure("io", "write_bytes") for node in nodes) >> 20
    print(f"{mebibytes} MiB of rows made a node write at most {written} MiB", flush=True)
    acknowledged: list[tuple[Any, ...]] = []
    with load(nodes, acknowledged):
        kill_repeatedly(nodes, kills)
        before, start = len(acknowledged), time.monotonic()
        joining.start()
        stack.callback(joining.kill)
        joining.wait_for("caught up by a snapshot")
        joining.wait_for("now follower")
        expect(len(acknowledged) > before, "writes go on during a join")
        print(f"a node joined in {time.monotonic() - start:.0f} s, during {len(acknowledged) - before} writes")
    compare(everyone, acknowledged)
    operate("verify", *joining.ip, seconds=PATIENCE)
    verdict = joining.wait_for("all 4 members have the same state|the states of the members differ")[0]
    expect(verdict.startswith("all"), "the check passes")
    print(f"{verdict}; peak memory: {[node.figure('status', 'VmHWM') >> 10 for node in everyone]} MiB", flush=True)


def full_disk(stack: ExitStack, executable: Path, root: Path) -> None:
    ports = free_ports(3)
    nodes = [Node(executable, root, port, ports) for port in ports]
    small = nodes[0]
    small.folder.mkdir()
    subprocess.run(["mount", "-t", "tmpfs", "-o", "size=48m", "tmpfs", small.folder], check=True)
    stack.callback(subprocess.run, ["umount", str(small.folder)])
    fill(stack, nodes, 64)
    print(small.wait_for("the node stops.*")[0])
    expect(small.process.wait(PATIENCE) == 74, "the node on the full disk ends with status 74")
    expect(all(node.process.poll() is None for node in nodes[1:]), "the other nodes go on")
    subprocess.run(["mount", "-o", "remount,size=256m", small.folder], check=True)
    small.start()
    compare(nodes, [])
    expect(list(small.rows("SELECT count(*) FROM bulk")) == [(64 * 64,)], "each row is there once")


def lost_disks(stack: ExitStack, executable: Path, root: Path) -> None:
    ports = free_ports(3)
    first, *_ = nodes = [Node(executable, root, port, ports) for port in ports]
    fill(stack, nodes, 8)
    acknowledged: list[tuple[Any, ...]] = []
    (backups := root / "backups").mkdir()
    with load(nodes, acknowledged):
        operate("backup", "schedule", backups.as_uri(), *first.ip)
        eventually("a backup is complete", lambda: any("is complete, with" in node.log.read_text() for node in nodes))
    operate("backup", "now", *first.ip)
    for node in nodes:
        node.kill()
        shutil.rmtree(node.folder)
    operate("snapshot", "restore", max(backups.glob("*/*.snapshot")).as_uri(), "--volume", first.folder, *first.ip)
    for node in nodes:
        node.start()
    compare(nodes, acknowledged)
    operate("verify", *first.ip)
    print("all disks were lost, and a backup has brought every write back", flush=True)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=Path)
    parser.add_argument("--mebibytes", type=int, default=1_024, help="the size of the database")
    parser.add_argument("--kills", type=int, default=50)
    options = parser.parse_args()
    if os.geteuid() != 0:
        parser.error("it needs root, to mount a small disk")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    try:
        for scene in (lost_disks, full_disk):
            with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
                scene(stack, options.executable, Path(root))
        with tempfile.TemporaryDirectory() as root, ExitStack() as stack:
            kills_and_join(stack, options.executable, Path(root), options.mebibytes, options.kills)
    except NeverHappened as error:
        sys.exit(f"FAILED: {error}")


if __name__ == "__main__":
    main()
