"""Checks that real clusters can return to any moment, and that an operator can undo an accident."""

import argparse
import itertools
import json
import random
import shutil
import signal
import struct
import sys
import time
from contextlib import suppress
from pathlib import Path

from harness.clients import Command
from harness.cluster import Cluster, Node, eventually
from harness.load import Load, Violation, transaction
from harness.place import Place
from harness.state import data_digest

DIGEST = """
local keys = redis.call('keys', '[^#]*')
table.sort(keys)
local sum = redis.call('dbsize')
for _, key in ipairs(keys) do
  sum = redis.sha1hex(sum .. key .. redis.call('dump', key) .. redis.call('pexpiretime', key))
end
return sum
"""
# On a busy machine, a scene must have only the elections that it causes.
PATIENT = ["--election-timeout", "2"]


def expect(is_met: object, what: object) -> None:
    if not is_met:
        raise Violation(what)


class DigestingLoad(Load):
    """Each write ends with a digest of the data, and leaves a key whose version is its revision."""

    def __init__(self, cluster: Cluster) -> None:
        super().__init__(cluster)
        self.digests: dict[str, bytes] = {}

    def write(self, writer: int) -> None:
        for number in itertools.count(1):
            if self.is_over.wait(0.05):
                return
            mark = f"#{writer}-{number}"
            commands: list[Command] = [*transaction(writer, number), ["SET", mark, 1], ["EVAL", DIGEST, 0]]
            with suppress(OSError), self.cluster.nodes[number % 3].redis(seconds=15) as client:
                replies = client.transaction(commands).items
                if replies and not any(reply.is_error for reply in replies):
                    self.digests[mark] = replies[-1].text
                    self.acknowledged[writer].append(number)


def moments(options: argparse.Namespace) -> None:
    """Across an upgrade and a killed leader, a restore has the digest that the cluster had."""
    with Cluster(options.old or options.executable, arguments=PATIENT, starts=False) as cluster:
        cluster.start(extra=["--hold-level", "12"])
        place = Place(cluster)
        place.schedule("--log-lag", "1s")
        with DigestingLoad(cluster) as load:
            load.await_writes(max(options.count // 6, 3))
            early = set(load.digests.copy())
            cluster.kill()
            cluster.start(options.executable.resolve())
            eventually("the level rises", lambda: all(node.status()["level"] > 12 for node in cluster.nodes))
            load.await_writes(max(options.count // 6, 3))
            cluster.await_leader().kill()
            load.await_writes(max(options.count // 6, 3))
            with cluster.await_leader().json() as client:
                snapshot = client.snapshot()[1]
            load.await_writes()
        place.await_stored()
        expect(not place.state()["log"]["dropped"], "the log has a gap")
        # Without the later backups, each restore replays the upgrade.
        for backup in sorted(place.folder.glob("*/*.snapshot"))[1:]:
            backup.unlink()
        draw, share = random.Random(options.seed), options.count // 4
        late = sorted(set(load.digests) - early)
        for mark in draw.sample(sorted(early), share) + draw.sample(late, options.count - share):
            with cluster.await_leader().json() as client:
                revision = client.insist({"type": "get", "key": mark, "version": True})["data"]["version"]
            with place.restored("--before", revision + 1) as node, node.redis() as redis:
                expect(redis.insist("EVAL", DIGEST, 0).text == load.digests[mark], f"the data differs after {mark}")
        with place.restored("--before", struct.unpack_from("<Q", snapshot, 25)[0] + 1) as node, node.json() as client:
            expect(data_digest(client.snapshot()[1]) == data_digest(snapshot), "the stored bytes differ")


def fill(place: Place, node: Node) -> None:
    with node.redis() as client:
        for line in (
            "SET user:text Ada EX 86400",
            "HSET user:hash a 1 b 2",
            "HEXPIRE user:hash 86400 FIELDS 1 a",
            "ZADD user:scores 1.5 a",
            "XADD user:events * a 1",
            "XGROUP CREATE user:events group 0",
            "XREADGROUP GROUP group reader STREAMS user:events >",
            "BF.ADD user:filter a",
        ):
            client.insist(*line.split())
        client.insist("RPUSH", "user:long", *(random.Random(number).randbytes(10_000) for number in range(120)))
    for namespace in ("default", "shop", "1001"):
        place.run("put", "user:json", '{"a":[1]}', "--namespace", namespace)


def users(place: Place, node: Node) -> list[object]:
    with node.redis() as client:
        keys = sorted(item.text for item in client.insist("KEYS", "user:*").items if item.text != b"user:session")
        values = [(key, client.insist("DUMP", key).raw, client.insist("PEXPIRETIME", key).raw) for key in keys]
    return [*values, *(place.run("get", "user:json", "-n", name).stdout for name in ("default", "shop", "1001"))]


def accident(options: argparse.Namespace) -> None:
    """The steps of the manual bring back overwritten keys, while other clients lose nothing."""
    with Cluster(options.executable, arguments=PATIENT) as cluster:
        place, node = Place(cluster), cluster.await_leader()
        place.schedule("--log-lag", "1s")
        fill(place, node)
        good = users(place, node)
        with Load(cluster) as load, node.redis() as client:
            load.await_writes()
            client.insist("SET", "user:session", "old", "PX", 500)
            expiry = time.time() + 1
            client.insist("EVAL", "for _, k in ipairs(redis.call('keys', 'user:*')) do redis.call('set', k, 0) end", 0)
            client.insist("SET", "user:session", "renewed")
            for namespace in ("shop", "1001"):
                place.run("delete", "user:json", "--namespace", namespace)
            place.await_stored()
            eventually("the old session has expired", lambda: time.time() > expiry)
            search = ["--match", "user:*", "--command", "eval", "--since", "1h ago", "--limit", 1, "--json"]
            found = json.loads(place.run("history", place.address, *search).stdout)
            undo = ["import", place.address, "--before", found["revision"], "--match", "user:*", "--json"]
            plan = json.loads(place.run(*undo, "--dry-run").stdout)
            expect(plan["keys"] == 9 and client.insist("GET", "user:text").text == b"0", plan)
            for count in (9, 0):
                done = json.loads(place.run(*undo).stdout)
                expect(done["keys"] == count, done)
            expect(users(place, node) == good, "the keys differ from those before the accident")
            expect(client.insist("GET", "user:session").text == b"renewed", "an expired key has replaced a live one")
            load.await_writes()
        load.check()


def damage(options: argparse.Namespace) -> None:
    """A missing or damaged piece is named, even the last one."""
    with Cluster(options.executable, 1, store="memory") as cluster:
        place = Place(cluster)
        place.schedule("--log-lag", "1s")
        for _ in range(3):
            place.await_stored()
        cluster.kill()
        restore = ["snapshot", "restore", place.address, "--volume", cluster.folder / "new", "--ip", "127.0.0.1:1"]
        for piece in [*place.pieces()[-2:], *place.folder.glob("*/*.end.log")]:
            whole = piece.read_bytes()
            # Of the end's mark, only the name counts.
            spoiled = [] if "end" in piece.name else [whole[:-1], whole[:20] + bytes([whole[20] ^ 64]) + whole[21:]]
            for content in (*spoiled, None):
                piece.unlink()
                if content:
                    piece.write_bytes(content)
                for command in (["history", place.address], [*restore, "--at", "latest"]):
                    errors = place.run(*command, status=1).stderr
                    expect(piece.name in errors, errors)
            piece.write_bytes(whole)
        expect("ends earlier" in place.run(*restore, "--at", "2999-01-01", status=1).stderr, "a later time")
        expect("oldest backup" in place.run(*restore, "--at", "2001-01-01", status=64).stderr, "an earlier time")
        place.run(*restore, "--at", "latest")
        shutil.rmtree(cluster.folder / "new")
        for piece in place.folder.glob("*/*.log"):
            piece.unlink()
        expect("no log archive after" in place.run(*restore, "--at", "latest", status=1).stderr, "the log is lost")


def clones(options: argparse.Namespace) -> None:
    """If a copy of a node's disk has stored another history, the two are not joined."""
    with Cluster(options.executable, 1) as cluster:
        place, node = Place(cluster), cluster.nodes[0]
        place.schedule("--log-lag", "1h")
        node.stop()
        shutil.copytree(node.volume, cluster.folder / "copy")
        for count in (1, 30):
            cluster.start()
            with node.redis() as client:
                for _ in range(count):
                    client.insist("INCR", count)
            place.schedule("--log-lag", "1s")
            place.await_stored()
            node.stop()
            shutil.rmtree(node.volume)
            shutil.copytree(cluster.folder / "copy", node.volume)
        expect("two clusters" in place.run("history", place.address, status=1).stderr, "the histories are joined")


def outage(options: argparse.Namespace) -> None:
    """A short outage of the place leaves no gap. After a long one, a new span begins."""
    with Cluster(options.executable, 1, store="memory", arguments=["--log-bytes-max", "16MB"]) as cluster:
        place = Place(cluster)
        place.schedule("--log-lag", "1s")
        for count in (1, 200):
            away = place.folder.rename(cluster.folder / "away")
            with cluster.nodes[0].redis() as client:
                for _ in range(count):
                    client.insist("SET", "large", bytes(100_000))
            eventually("the failure is known", lambda: place.state()["log"]["failure"])
            expect("backup test" in place.run("status", status=1).stdout, "status misses the failure")
            if count > 1:
                eventually("the new span's backup fails", lambda: place.state()["failing"])
            away.rename(place.folder)
            eventually("there is a span", lambda: place.state()["log"]["from"])
            # The gap must show before any client writes again.
            eventually("the place works", lambda: not place.state()["log"]["failure"])
            place.run("history", place.address, status=int(count > 1))
            place.await_stored()
            done = place.run("history", place.address, status=int(count > 1))
            expect(("are missing" in done.stderr) == bool(place.state()["log"]["dropped"]) == (count > 1), done)
            expect("harness" in done.stdout.splitlines()[-1], done)


def spread(place: Place) -> None:
    """Gives each backup between the first and the last a year of its own, so that they count as regular ones."""
    backups = sorted(place.folder.glob("*/*.snapshot"), key=lambda path: int(path.stem.split("-")[1]))
    years = [int(path.name[:4]) for path in backups if path.name < "2020"]
    recent = [path for path in backups[1:-1] if path.name > "2020"]
    for year, path in enumerate(recent, max(years, default=2000) + 1):
        path.rename(path.with_name(f"{year}0101{path.name[8:]}"))


def rotation(options: argparse.Namespace) -> None:
    """The backup and the log before a flush outlast the rotation and a change of place, until they are dismissed."""
    with Cluster(options.executable, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        place = Place(cluster)
        client.insist("SET", "early", bytes(100_000))
        place.schedule("--keep", "3", "--log-lag", "1s")
        place.run("snapshot", "save", cluster.folder / "saved")
        client.insist("SET", "late", 1)
        client.insist("FLUSHALL")
        place.await_stored()
        for _ in range(4):
            place.run("backup", "now")
            spread(place)
        # The command would refuse that directory.
        with cluster.await_leader().json() as operator:
            mistyped = {"to": place.address + "-mistyped", "every": 3_600, "copies": 3}
            operator.insist({"type": "backup", "action": "schedule", **mistyped})
        elsewhere = place.run("backup").stdout
        place.schedule("--keep", "3", "--log-lag", "1s")
        sizes = json.loads(place.run("backup", "list", place.address, "--json").stdout)["bytes"]
        expect(len(sizes) == 5 and sizes[0] > 100_000, sizes)
        expect(f"kept       {place.address}/" in elsewhere, elsewhere)
        expect("the data shrank" in place.run("status", status=1).stdout, "status misses the kept backup")
        flush = json.loads(place.run("history", place.address, "late", "--command", "FLUSHALL", "--json").stdout)
        place.run("import", cluster.folder / "saved")
        place.run("import", place.address, "--before", flush["revision"], "--namespace", 0, "--match", "la*")
        expect(client.insist("EXISTS", "early", "late").text == b"2", "the keys are not back")
        first = place.pieces()[0]
        place.run("backup", "dismiss")
        spread(place)
        place.run("backup", "now")
        expect(len(list(place.folder.glob("*/*.snapshot"))) == 4 and not first.exists(), "old objects stay")


def fewer(options: argparse.Namespace) -> None:
    """A lower `--keep` spares the backup from before the data began to shrink."""
    with Cluster(options.executable, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        place = Place(cluster)
        for size, keep in ((100_000, "48"), (80_000, "48"), (70_000, "48"), (60_000, "48"), (40_000, "3")):
            client.insist("SET", "shrinking", bytes(size))
            place.schedule("--keep", keep)
            spread(place)
        [kept] = eventually("a backup is kept", lambda: place.state()["kept"])
        expect(kept["bytes"] > 100_000 and (place.folder / kept["name"]).exists(), f"{kept} is gone")


def main() -> None:
    scenes = {scene.__name__: scene for scene in (moments, accident, damage, clones, outage, rotation, fewer)}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable", type=Path)
    parser.add_argument("--only", nargs="+", choices=list(scenes), default=list(scenes), help="the scenes to run")
    parser.add_argument("--count", type=int, default=100, help="the number of revisions to restore")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--old", type=Path, help="the previous release, for the entries before the upgrade")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    for name in options.only:
        start = time.monotonic()
        scenes[name](options)
        print(f"ok  {name}, {time.monotonic() - start:.0f} s: {scenes[name].__doc__}", flush=True)
    print(f"{len(options.only)} passed, 0 failed")


if __name__ == "__main__":
    main()
