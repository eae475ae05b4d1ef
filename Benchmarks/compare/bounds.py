"""The targets that results must meet. Those for speed and memory are ratios within one run, never absolute figures."""
from dataclasses import dataclass


@dataclass
class Target:
    """A row of the report. If it has a peer, the limit applies to the ratio of the medians, and otherwise to ours."""

    id: str
    title: str
    unit: str
    peer: str
    sense: str
    limit: float


LEAST, MOST = "at least", "at most"

TARGETS = [
    Target("user-set", "one memory node: user time of `SET`", "µs", "Redis", MOST, 1.5),
    Target("user-set-deep", "one memory node: user time of `SET`, 32 deep", "µs", "Redis", MOST, 1.5),
    Target("user-get", "one memory node: user time of `GET`", "µs", "Redis", MOST, 1.5),
    Target("allocations-set", "one memory node: allocations per `SET`", "", None, MOST, 1),
    Target("allocations-get", "one memory node: allocations per `GET`", "", None, MOST, 0),
    Target("memory-per-key", "one memory node: memory per key", "bytes", "Redis", MOST, 1),
    Target("lua-arithmetic", "one memory node: time of a script of arithmetic", "µs", "Redis", MOST, 3),
    Target("lua-call", "one memory node: time of a script of 1,000 `redis.call`s", "µs", "Redis", MOST, 3),
    Target("synced-set-1", "three databases: `SET`, 1 client", "/s", "synced Redis", LEAST, 0.6),
    Target("synced-set", "three databases: `SET`, 50 clients", "/s", "synced Redis", LEAST, 0.75),
    Target("synced-set-deep", "three databases: `SET`, 50 clients, 32 deep", "/s", "synced Redis", LEAST, 0.6),
    Target("synced-get", "three databases: `GET`, 50 clients", "/s", "synced Redis", LEAST, 0.85),
    Target("write-1", "three databases: writes, 1 client", "/s", "etcd", LEAST, 3),
    Target("write-64", "three databases: writes, 64 clients", "/s", "etcd", LEAST, 7),
    Target("write-512", "three databases: writes, 512 clients", "/s", "etcd", LEAST, 8),
    Target("counter", "three databases: an embedder's counter, 512 tasks", "/s", "our `SET`, 32 deep", LEAST, 1),
    Target("failover", "three databases: errors at the surviving nodes of all failovers", "", None, MOST, 0),
]


@dataclass
class Verdict:
    """A target with its figures. `ours` is None if it wasn't measured."""

    target: Target
    ours: dict = None
    theirs: dict = None

    @property
    def value(self):
        """Returns what the limit applies to, with the two decimals that the report shows."""
        return round(self.ours["median"] / (max(self.theirs["median"], 1e-9) if self.theirs else 1), 2)

    @property
    def is_met(self):
        if not self.ours:
            return False
        return self.value >= self.target.limit if self.target.sense == LEAST else self.value <= self.target.limit


def judge(results):
    """Returns a verdict for each target."""
    figures = {row: list(systems.values()) for row, systems in results["figures"].items()}
    for row in results["rows"]:
        figures[row["id"]] = [system["throughput"] for system in row["systems"].values()]
    errors = [sum(failure["errors"].values()) for failure in results["survivors"]]
    # A failover that couldn't be measured may have had errors.
    if errors and (sum(errors) or not any(failure["group"] == "failover" for failure in results["failures"])):
        figures["failover"] = [{"median": sum(errors), "count": 1}]
    return [Verdict(target, *figures.get(target.id, [])) for target in TARGETS]
