"""Two clusters with the same users. The first team acts in both, and its neighbor only in one."""

import subprocess
from collections import Counter
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, closing, contextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from harness.cluster import Cluster

from .steps import Catalog, Step, library
from .team import ADMIN, CLOSED, Account, Record, Team

# An election would end requests and subscriptions in only one of the clusters.
PATIENT = ["--election-timeout", "4", "--request-timeout", "100"]


@dataclass(frozen=True)
class Round:
    """The namespaces of the two teams, and their nodes. Node 0 is the leader."""

    namespaces: tuple[str, str]
    nodes: tuple[int, int]
    role: str = "owner"
    grants: Sequence[str] = ("+@all", "allkeys", "allchannels")
    versions: int = 0


@dataclass(frozen=True)
class Difference:
    """`subject` is a command, a field of INFO, a listener, `closed` or `secrets`."""

    subject: str
    text: str


class World:
    def __init__(self, cluster: Cluster) -> None:
        leader = cluster.await_leader()
        self.nodes = sorted(cluster.nodes, key=lambda node: node is not leader)
        self.heard: Counter[str] = Counter()
        for node in self.nodes:
            with node.redis() as client:
                client.insist("CONFIG", "SET", "slowlog-log-slower-than", 0)
        with leader.redis() as client:
            client.insist("CONFIG", "SET", "notify-keyspace-events", "KEAn")
            client.insist("ACL", "SETUSER", ADMIN[0], "on", f">{ADMIN[1]}", "~*", "&*", "+@all")
            client.insist("AUTH", *ADMIN)
            client.insist("ACL", "SETUSER", "default", "off")

    def add(self, account: Account, plan: Round) -> None:
        leader = self.nodes[0]
        subprocess.run(
            [leader.executable, "user", "add", account.user, "--role", plan.role, "--namespace", account.namespace],
            env={"RAFTNODE_ADDRS": leader.address, "RAFTNODE_USER": ADMIN[0], "RAFTNODE_PASSWORD": ADMIN[1]},
            input=account.password.encode(),
            stdout=subprocess.DEVNULL,
            check=True,
        )
        if plan.versions:
            with leader.json() as json:
                setting = {"name": "keep-versions", "value": plan.versions, "namespace": account.namespace}
                json.insist({"type": "config", "auth": list(ADMIN), **setting})
        with leader.redis() as client:
            client.insist("AUTH", *ADMIN)
            client.insist("ACL", "SETUSER", account.user, *plan.grants)
            client.insist("FUNCTION", "LOAD", "REPLACE", library("shared", "g", "shared"))

    def play(self, plan: Round, steps: Sequence[tuple[bool, Step]], has_neighbor: bool) -> list[Record]:
        """Returns a record for each step of the first team."""
        own, other = (Account(f"team-{name}", name) for name in plan.namespaces)
        for account in own, other:
            self.add(account, plan)
        records: list[Record] = []
        with ExitStack() as stack:
            first = stack.enter_context(closing(Team(self.nodes[plan.nodes[0]], own, other)))
            second = stack.enter_context(closing(Team(self.nodes[plan.nodes[1]], other, own))) if has_neighbor else None
            for turn, (is_neighbors, step) in enumerate(steps):
                team, partner = (second, first) if is_neighbors else (first, second)
                if not team:
                    continue
                team.aim("own", team, turn // 2)
                if partner:
                    team.aim("other", partner, turn // 2)
                if not is_neighbors:
                    records.append(team.play(step))
                    continue
                team.send(step)
                if turn % 5 == 0:
                    team.settle({})
        self.heard += first.heard
        return records


def contrasts(subject: str, alone: Any, beside: Any) -> Iterator[tuple[str, Any, Any]]:
    """Yields the smallest parts that differ."""
    if alone == beside:
        return
    if CLOSED in (alone, beside):
        yield CLOSED, alone, beside
    elif isinstance(alone, dict) and isinstance(beside, dict):
        for name in sorted(alone.keys() | beside.keys()):
            yield from contrasts(f"{subject} {name}", alone.get(name), beside.get(name))
    elif isinstance(alone, list) and isinstance(beside, list) and len(alone) == len(beside):
        for pair in zip(alone, beside, strict=True):
            yield from contrasts(subject, *pair)
    else:
        yield subject, alone, beside


class Worlds:
    def __init__(self, quiet: World, busy: World) -> None:
        self.quiet, self.busy = quiet, busy
        with quiet.nodes[0].redis() as client, quiet.nodes[0].json() as json:
            client.insist("AUTH", *ADMIN)
            self.catalog = Catalog(client, json)

    def differences(self, plan: Round, steps: Sequence[tuple[bool, Step]]) -> list[Difference]:
        """Returns the first difference for each subject."""
        with ThreadPoolExecutor() as pool:
            records = list(pool.map(lambda world: world.play(plan, steps, world is self.busy), (self.quiet, self.busy)))
        own = [step for is_neighbors, step in steps if not is_neighbors]
        found: dict[str, Difference] = {}
        for number, (step, alone, beside) in enumerate(zip(own, *records, strict=True)):
            for part in sorted(alone.keys() | beside.keys()):
                name = step.name if part == "replies" else part
                for subject, one, other in contrasts(name, alone.get(part), beside.get(part)):
                    sent = step.commands or step.requests
                    text = f"step {number}, {sent!r:.200}: {one!r:.400} became {other!r:.400}"
                    found.setdefault(subject, Difference(subject, text))
        return list(found.values())


@contextmanager
def started(executable: Path) -> Iterator[Worlds]:
    clusters = [Cluster(executable, store="memory", arguments=PATIENT) for _ in range(2)]
    with ExitStack() as stack:
        with ThreadPoolExecutor() as pool:
            worlds = list(pool.map(lambda cluster: World(stack.enter_context(cluster)), clusters))
        yield Worlds(*worlds)
