"""Upgrades clusters from the previous release while clients write, and takes them back.

No acknowledged write may be lost, and all replicas must end with the same data.
"""

import argparse
import itertools
import os
import shutil
import signal
import subprocess
import sys
import time
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from functools import partial
from pathlib import Path

from harness.cluster import Cluster, NeverHappened, Node, eventually
from harness.load import Load, Violation
from harness.place import Place
from harness.releases import PREVIOUS, WRITER_OF_OLD_LEVELS, build_release, version_of

ROLES = ("leader", "follower 1", "follower 2")
# The feature level of the previous release.
LEVEL = 12
HOLD = ["--hold-level", str(LEVEL)]


@dataclass
class Trial:
    """A cluster of the old version under load."""

    cluster: Cluster
    load: Load
    old: Path
    new: Path

    def replace(self, node: Node, executable: Path, extra: Sequence[str] = ()) -> None:
        known = len(node.log)
        if status := node.stop():
            raise Violation(f"{node.address} has shut down with status {status}:\n{node.log[known:][:4_000]}")
        self.load.await_writes()
        node.start(executable, extra)
        node.await_ready()
        eventually("all nodes vote", self.do_all_vote)
        self.load.await_writes()

    def do_all_vote(self) -> bool:
        """A memory node returns as a new member, and the next node may only stop once this one has a vote."""
        voters = {
            member["id"] for member in self.cluster.await_leader().status()["members"] if member["role"] == "voter"
        }
        return voters == {node.status()["id"] for node in self.cluster.nodes}

    def expect_old_level(self) -> None:
        if (levels := {node.status()["level"] for node in self.cluster.nodes}) != {LEVEL}:
            raise Violation(f"the nodes are at the levels {levels}, and should be at {LEVEL}")

    def await_new_level(self) -> None:
        eventually("the level rises", lambda: all(node.status()["level"] > LEVEL for node in self.cluster.nodes))
        self.load.await_writes()

    def one_by_one(self, order: Sequence[int]) -> None:
        leader = self.cluster.await_leader()
        nodes = sorted(self.cluster.nodes, key=lambda node: node is not leader)
        for position in order:
            self.expect_old_level()
            self.replace(nodes[position], self.new)
        self.await_new_level()

    def all_at_once(self) -> None:
        """One follower is killed early, so the new version applies entries there that the old one has elsewhere."""
        leader = self.cluster.await_leader()
        next(node for node in self.cluster.nodes if node is not leader).kill()
        self.load.await_writes(20)
        self.cluster.kill()
        self.cluster.start(self.new)
        self.await_new_level()

    def there_and_back(self) -> None:
        for executable, extra in ((self.new, HOLD), (self.old, [])):
            for node in self.cluster.nodes:
                self.replace(node, executable, extra)
                self.expect_old_level()
            self.load.await_writes(20)
            self.expect_old_level()

    def snapshots(self) -> None:
        """A node of each version falls behind the log of a leader of the other version."""
        nodes = self.cluster.nodes
        for sender, receiver, absent in (self.old, self.new, nodes[0]), (self.new, self.old, nodes[1]):
            self.cluster.kill()
            others = [node for node in nodes if node is not absent]
            limits = ["--log-bytes-max", str(8 << 20), "--write-buffer-bytes", str(1 << 20)]
            for node in others:
                node.start(sender, limits + (HOLD if sender == self.new else []))
            self.load.await_writes()
            # That is enough for files of both flushes and compactions.
            with self.cluster.await_leader().redis() as client:
                for number in range(160):
                    client.insist("SET", f"filler-{number % 30}", os.urandom(50_000) + bytes(50_000))
            self.load.await_writes()
            known = len(absent.log)
            absent.start(receiver)
            absent.await_ready()
            if "caught up by a snapshot" not in absent.log[known:]:
                raise Violation(f"{absent.address} has caught up without a snapshot")
            self.expect_old_level()

    def backups(self) -> None:
        """Leaders of both versions continue the old version's backup, and both versions restore the result."""
        place, nodes = Place(self.cluster), self.cluster.nodes

        def write_and_restore(text: str) -> None:
            place.run("put", "stage", f'"{text}"')
            place.await_stored()
            with place.restored("--at", "latest") as node:
                if text not in place.run("get", "stage", "--ip", node.address).stdout:
                    raise Violation(f"the restored data lacks the write of {text}")

        place.schedule("--log-lag", "1s")
        first = place.folder / place.state()["last"]["name"]
        self.replace(nodes[2], self.new)
        test = [self.new, "backup", "test", "--ip", nodes[2].address]
        subprocess.run(list(map(str, test)), check=True, capture_output=True)
        for leader in nodes[1], nodes[2]:
            if leader is not self.cluster.await_leader():
                place.run("transfer", leader.address)
            write_and_restore(leader.address)
        for node in nodes[:2]:
            self.replace(node, self.new)
        self.await_new_level()
        write_and_restore("the new level")
        place.run("backup", "schedule", "off")
        for backup in set(place.folder.glob("*/*.snapshot")) - {first}:
            backup.unlink()
        place.run("backup", "verify", place.address)

    def too_late(self) -> None:
        self.cluster.kill()
        self.cluster.start(self.new, HOLD)
        for node in self.cluster.nodes:
            self.expect_old_level()
            self.replace(node, self.new)
        self.await_new_level()
        node = self.cluster.nodes[0]
        node.stop()

        def expect_end(executable: Path, expected: int) -> None:
            known = len(node.log)
            node.start(executable)
            if (status := node.await_end()) != expected or f"this version reads level {LEVEL}" not in node.log[known:]:
                raise Violation(f"{version_of(executable)} has ended with status {status} after the level has risen")

        # With the store `log`, 0.10 gives the reason, but the status of a damaged snapshot.
        expect_end(self.old, 76 if "database" in node.arguments else 74)
        # This version must do better when it is the old one.
        environment = node.environment
        node.environment = {**environment, "RAFTNODE_FEATURE_LEVEL": str(LEVEL)}
        expect_end(self.new, 76)
        node.environment = environment
        node.start(self.new)

    def new_member(self) -> None:
        """The old version opens a directory that the new one has created while the level was held."""
        node = self.cluster.nodes[0]
        former = node.status()["id"]
        node.stop()
        Place(self.cluster).run("member", "remove", former)
        shutil.rmtree(node.volume)
        node.start(self.new, HOLD)
        node.await_ready()
        eventually("all nodes vote", self.do_all_vote)
        self.replace(node, self.old)
        self.expect_old_level()

    def expect_refusal(self, node: Node, extra: Sequence[str], advice: str) -> None:
        def files() -> dict[Path, bytes]:
            return {path: path.read_bytes() for path in node.file_sizes()}

        before, known = files(), len(node.log)
        node.start(self.new, extra)
        if (status := node.await_end()) <= 0 or advice not in node.log[known:]:
            raise Violation(f"the new version has ended with status {status}:\n{node.log[known:]}")
        if changed := {path for path, _ in before.items() ^ files().items()}:
            raise Violation(f"the new version has changed {sorted(changed)} before it refused")

    def unfinalized(self) -> None:
        """The old nodes are held below their level. A new one refuses to go on, until they have finalized."""
        node = self.cluster.nodes[0]
        node.stop()
        self.expect_refusal(node, ["--hold-level", str(LEVEL - 1)], "finalize")
        for extra in [], HOLD:
            self.expect_refusal(node, extra, "finalize")
        node.start(self.old)
        node.await_ready()
        for each in self.cluster.nodes:
            each.environment.clear()
            self.replace(each, self.old)
        eventually("the level rises", lambda: all(each.status()["level"] == LEVEL for each in self.cluster.nodes))
        self.one_by_one(range(3))


def run(old: Path, new: Path, name: str, store: str | None, steps: Callable[[Trial], None]) -> bool:
    start = time.monotonic()
    try:
        held = {"RAFTNODE_HOLD_LEVEL": str(LEVEL - 1)} if steps is Trial.unfinalized else {}
        with Cluster(old, store=store, environment=held) as cluster:
            with Load(cluster) as load:
                load.await_writes(10)
                steps(Trial(cluster, load, old, new))
            count = load.check()
    except (Violation, NeverHappened) as error:
        print(f"FAILED {name}: {error}", flush=True)
        return False
    print(f"ok {time.monotonic() - start:5.1f} s, {count:4} writes  {name}", flush=True)
    return True


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("new", type=Path, help="the executable to upgrade to")
    parser.add_argument("--old", type=Path, help="the executable of the previous release; by default, it is built")
    parser.add_argument("--build", action="store_true", help="only build the releases that tests run")
    parser.add_argument("--only", default="", help="run the trials whose names contain this text")
    options = parser.parse_args()
    signal.signal(signal.SIGTERM, lambda number, _: sys.exit(128 + number))
    new = options.new.resolve()
    old = options.old.resolve() if options.old else build_release(PREVIOUS)
    if version_of(old) != PREVIOUS:
        parser.error(f"{old} is version {version_of(old)}, and only {PREVIOUS} can run beside this one")
    if options.build:
        build_release(WRITER_OF_OLD_LEVELS)
        return

    trials: list[tuple[str, str | None, Callable[[Trial], None]]] = [
        ("there and back while the level is held, in memory", "memory", Trial.there_and_back),
        ("backups and their log", "database", Trial.backups),
        ("refused while the old nodes are held below their level", "database", Trial.unfinalized),
    ]
    stores = [("with a database", "database"), ("with the default store", None)]
    for words, store in stores:
        trials += [
            (f"there and back while the level is held, {words}", store, Trial.there_and_back),
            (f"snapshots in both directions, {words}", store, Trial.snapshots),
            (f"back with a directory that the new version has created, {words}", store, Trial.new_member),
            (f"no way back once the hold has ended, {words}", store, Trial.too_late),
            (f"all at once after kill -9, {words}", store, Trial.all_at_once),
        ]
    # The order of the followers chooses the store, so each store has the leader in every position.
    for order in itertools.permutations(range(3)):
        words, store = stores[order.index(1) < order.index(2)]
        name = f"one by one, {words}: " + ", ".join(ROLES[position] for position in order)
        trials.append((name, store, partial(Trial.one_by_one, order=order)))
    trials = [trial for trial in trials if options.only in trial[0]]
    if not trials:
        parser.error(f"no trial has '{options.only}' in its name")
    # The trials mostly wait for elections, so two of them share the processors.
    pool = ThreadPoolExecutor(2)
    try:
        runs = [pool.submit(run, old, new, *trial) for trial in trials]
        results = [started.result() for started in runs]
    finally:
        pool.shutdown(cancel_futures=True)
    print(f"{sum(results)} passed, {results.count(False)} failed")
    sys.exit(not all(results))


if __name__ == "__main__":
    main()
