"""The targets that results must meet. Those for speed and memory are ratios within one run, never absolute figures."""
import runpy
from dataclasses import dataclass
from pathlib import Path


@dataclass
class Target:
    """A row of the report. It compares two sides of a measurement. The limit, if any, applies to their medians' ratio."""

    id: str
    title: str
    unit: str
    peer: str
    sides: tuple
    sense: str = None
    limit: float = None


LEAST, MOST = "at least", "at most"
# A version must not be slower than the release before it.
OLD_RELEASE = runpy.run_path(str(Path(__file__).resolve().parents[2] / "Tests/Tools/harness/releases.py"))["PREVIOUS"]

ALL_RIGHTS = "all rights", ("raftnode", "all-rights")
OLD_ALL_RIGHTS = OLD_RELEASE, ("all-rights", "old")
OLD = OLD_RELEASE, ("raftnode", "old")
REDIS = "Redis", ("raftnode", "redis")
SYNCED = "synced Redis", ("raftnode", "redis")
ETCD = "etcd", ("raftnode", "etcd")

RIGHTS = {"rights-set": "`SET`", "rights-set-deep": "`SET`, 32 deep", "rights-get-deep": "`GET`, 32 deep"}

TARGETS = [
    Target("release-set-1", "three nodes that store on disk: `SET`, 1 client", "/s", *OLD, LEAST, 1),
    Target("release-set", "three nodes that store on disk: `SET`, 50 clients", "/s", *OLD, LEAST, 1),
    Target("release-set-deep", "three nodes that store on disk: `SET`, 50 clients, 32 deep", "/s", *OLD, LEAST, 1),
    Target("release-put", "three nodes that store on disk: `put` in JSON, 50 clients", "/s", *OLD, LEAST, 1),
    Target("propose-1", "three nodes that store on disk: `Replica.propose`, 1 task", "/s", *OLD, LEAST, 1),
    Target("propose-50", "three nodes that store on disk: `Replica.propose`, 50 tasks", "/s", *OLD, LEAST, 1),
    Target("idle", "three nodes that store on disk: processor time in an idle second", "ms", *OLD, MOST, 1),
]

COMPARISONS = [
    *(Target(row, f"one memory node: {what}", "/s", *ALL_RIGHTS) for row, what in RIGHTS.items()),
    *(Target(row, f"one memory node, all rights: {what}", "/s", *OLD_ALL_RIGHTS) for row, what in RIGHTS.items()),
    Target("user-incr", "one memory node: user time of `INCR`, 32 deep", "µs", *REDIS),
    Target("user-lpush", "one memory node: user time of `LPUSH`, 32 deep", "µs", *REDIS),
    Target("user-zadd", "one memory node: user time of `ZADD`, 32 deep", "µs", *REDIS),
    Target("user-zrange", "one memory node: user time of `ZRANGE` of 100", "µs", *REDIS),
    Target("user-set-1", "one memory node: user time of `SET`, 1 client", "µs", *REDIS),
    Target("synced-set-1", "three nodes that store on disk: `SET`, 1 client", "/s", *SYNCED),
    Target("synced-set", "three nodes that store on disk: `SET`, 50 clients", "/s", *SYNCED),
    Target("user-hset", "one memory node: user time of `HSET` of eight fields, 32 deep", "µs", *REDIS),
    Target("user-hgetall", "one memory node: user time of `HGETALL` of those, 32 deep", "µs", *REDIS),
    Target("synced-set-deep", "three nodes that store on disk: `SET`, 50 clients, 32 deep", "/s", *SYNCED),
    Target("synced-get", "three nodes that store on disk: `GET`, 50 clients", "/s", *SYNCED),
    Target("write-1", "three nodes that store on disk: writes, 1 client", "/s", *ETCD),
    Target("write-64", "three nodes that store on disk: writes, 64 clients", "/s", *ETCD),
    Target("write-512", "three nodes that store on disk: writes, 512 clients", "/s", *ETCD),
]

# These are the longest pauses. A failover with an error misses its target too.
FAILOVERS = [
    Target("failover-kill", "SIGKILL of the leader", "ms", *OLD, MOST, 1),
    Target("failover-end", "SIGTERM to the leader", "ms", *OLD, MOST, 1),
    Target("failover-stop", "SIGSTOP of the leader", "ms", *OLD, MOST, 1),
    Target("failover-transfer", "the leader hands over", "ms", *OLD, MOST, 1),
]

ALL = TARGETS + COMPARISONS + FAILOVERS


@dataclass
class Verdict:
    """A target with its figures. `ours` is None if it wasn't measured."""

    target: Target
    ours: dict = None
    theirs: dict = None

    @property
    def value(self):
        """Returns what the limit applies to, with the two decimals that the report shows."""
        return round(self.ours["median"] / max(self.theirs["median"], 1e-9), 2)

    @property
    def is_met(self):
        if not self.ours or self.ours.get("errors"):
            return False
        return self.value >= self.target.limit if self.target.sense == LEAST else self.value <= self.target.limit

    @property
    def is_within_spread(self) -> bool:
        """Whether our best round and their worst one would meet the limit."""
        if self.ours.get("errors"):
            return False
        if self.target.sense == LEAST:
            return self.ours["max"] >= self.target.limit * self.theirs["min"]
        return self.ours["min"] <= self.target.limit * self.theirs["max"]


def judge(results, targets):
    """Returns a verdict for each target."""
    figures = dict(results["figures"])
    for row in results["rows"]:
        figures[row["id"]] = {name: system["throughput"] for name, system in row["systems"].items()}
    return [Verdict(target, *(figures.get(target.id, {}).get(side) for side in target.sides)) for target in targets]
