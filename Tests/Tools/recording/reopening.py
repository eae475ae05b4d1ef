"""Starts a node from a recorded volume, snapshot or backup, and compares its data with that of the release.

A node converts old collections as soon as it runs, which changes the bytes that the release's digest covers. So each
archive also has an inventory of its data, in forms that no conversion changes.
"""

import hashlib
import json
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from harness.clients import RedisClient
from harness.cluster import Node, eventually
from harness.dumps import sealed
from harness.releases import is_since
from harness.state import contents, is_converting

from .files import administrator, answers, cluster_for, expectation, observe, run

# The tables whose bytes are the same at every level, as in Docs/internals/disk-format.md.
STABLE_TABLES = {3: "keyCounts", 5: "users", 7: "scripts", 11: "libraries", 12: "functions", 16: "namespaceCode"}
# The first byte of a document's dump, and the byte that follows a JSON value in the dump of a string.
MODULE_TYPE, JSON_MARK = b"\x07", b"J"


def inventory_file(archive: Path) -> Path:
    return archive.with_name(archive.name.replace(".tar.gz", ".inventory.json"))


@contextmanager
def opened(executable: Path, archive: Path, *options: str) -> Iterator[Node]:
    with cluster_for(executable, archive.name.removesuffix(".tar.gz"), *options, starts=False) as cluster:
        node = cluster.nodes[0]
        subprocess.run(["tar", "-xzf", archive, "-C", node.folder], check=True)
        content = node.folder / "content"
        if archive.name.startswith("volume"):
            shutil.move(content, node.volume)
            run(executable, "check", node.volume)
        else:
            source = content.as_uri() if content.is_dir() else content
            moment = ["--at", "latest"] if archive.name.startswith("stored-log") else []
            run(executable, "snapshot", "restore", source, *moment, "--volume", node.volume, "--ip", node.address)
        cluster.start()
        yield node


def stable_dump(client: RedisClient, key: str) -> bytes:
    """Returns the reply to DUMP. From level 12, a short document is put back into the form of the earlier levels."""
    reply = client.insist("DUMP", key)
    if not reply.text.startswith(MODULE_TYPE):
        return reply.raw
    text = client.insist("GET", key).text
    dump = sealed(bytes([0, len(text)]) + text + JSON_MARK)
    return b"$%d\r\n%s\r\n" % (len(dump), dump)


def inventory(node: Node, snapshot: bytes) -> dict[str, str]:
    """Returns digests of the sessions, of the stable tables, and of the value, expiry and version of each key."""
    sessions, pairs = contents(snapshot)
    found: dict[str, list[object]] = {"sessions": [sessions]}
    for number, name in STABLE_TABLES.items():
        found[name] = [pair for pair in pairs if pair[0][4] == number]
    with node.redis() as client, node.json() as reader:
        keys = sorted(key.text.decode() for key in client.insist("KEYS", "*").items)
        # The many keys that start with `k` are strings of one command.
        many = [key for key in keys if key.startswith("k")]
        batches = (many[start : start + 1_000] for start in range(0, len(many), 1_000))
        found["keys k*"] = [many, *(client.insist("MGET", *batch).raw for batch in batches)]
        for key in (key for key in keys if not key.startswith("k")):
            # Only strings show their versions.
            version = (reader.ask({"type": "get", "key": key, "version": True}).get("data") or {}).get("version")
            found[f"key {key}"] = [stable_dump(client, key), client.insist("PEXPIRETIME", key).raw, version]
    return {name: hashlib.sha256(repr(parts).encode()).hexdigest()[:16] for name, parts in found.items()}


def snapshot_of(node: Node) -> bytes:
    with administrator(node) as client:
        return client.snapshot()[1]


def record_inventory(executable: Path, archive: Path, path: Path) -> None:
    """The executable must be able to open the archive without converting it. For archives up to 0.9, that is 0.9."""
    expected = json.loads(expectation(archive).read_text())
    hold = [] if is_since(archive.parent.name, "0.9.0") else ["--hold-level", "8"]
    with opened(executable, archive, *hold) as node:
        eventually("level 8", lambda: node.status()["level"] >= 8)
        if observe(node, [])["digest"] != expected["digest"]:
            raise RuntimeError(f"{executable} finds other bytes in {archive} than its release")
        path.write_text(json.dumps(inventory(node, snapshot_of(node)), indent=2) + "\n")


def reopen(executable: Path, archive: Path) -> list[str]:
    """Returns the differences from the node that wrote the archive."""
    expected = json.loads(expectation(archive).read_text())

    def differences(stage: str, recorded: dict[str, str], found: dict[str, str]) -> list[str]:
        names = [name for name in recorded | found if recorded.get(name) != found.get(name)]
        return [f"{stage}, {name}: {found.get(name)!r}, and was {recorded.get(name)!r}" for name in names]

    def ask(stage: str, recorded: dict[str, str]) -> list[str]:
        with node.redis() as client:
            return differences(stage, recorded, answers(client, list(recorded)))

    with opened(executable, archive) as node:
        found = ask("at the start", expected["replies"])
        eventually("level 12", lambda: node.status()["level"] >= 12)
        node.await_quiet_log()
        while is_converting(snapshot := snapshot_of(node)):
            node.await_quiet_log()
        found += differences("converted", json.loads(inventory_file(archive).read_text()), inventory(node, snapshot))
        node.stop()
        node.start()
        node.await_ready()
        return found + ask("converted", expected["replies"]) + ask("afterwards", expected.get("afterwards", {}))
