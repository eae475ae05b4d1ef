"""The costs of an action on one node. Each workload gets new servers, so that it pays for no other one's compaction."""

import resource
from dataclasses import dataclass
from pathlib import Path
from statistics import geometric_mean

from harness.cluster import Node

from ..sizes.loads import Server, await_idle, measured, mebibytes, send, usage
from .catalog import Workload
from .plan import Plan, print_head, print_row, redis, stop


@dataclass
class Result:
    seconds: float
    written: float
    mebibytes: int

    def cells(self) -> list[str]:
        return [f"{self.seconds * 1e6:,.1f}", f"{self.written:,.0f}", f"{self.mebibytes:,}"]


def resident(server: Server) -> int:
    assert server.process
    return mebibytes(f"{server.process.pid}/status", "VmRSS")


class Trial:
    """The same requests for each server: the data, actions that are timed, and actions whose writes are counted."""

    def __init__(self, workload: Workload) -> None:
        self.count = workload.actions
        self.data = list(workload.data())
        self.timed = list(map(b"".join, workload.script(range(self.count))))
        self.counted = list(map(b"".join, workload.script(range(self.count, 2 * self.count))))

    def on_redis(self, store: str) -> Result:
        with redis(store) as server:
            send(server, self.data)
            memory = resident(server)
            before = usage(server)
            send(server, self.timed)
            after = usage(server)
        seconds = (after.seconds - before.seconds) / self.count
        return Result(seconds, (after.written - before.written) / self.count, memory)

    def on_node(self, plan: Plan, executable: Path) -> Result:
        with plan.cluster(executable, 1, plan.store) as cluster:
            server = cluster.nodes[0]
            send(server, self.data)
            await_idle(server)
            memory = resident(server)
            with measured(server, self.count) as cost:
                send(server, self.timed)
            return Result(cost.seconds, self.written(server) if plan.store == "database" else 0, memory)

    def written(self, server: Node) -> float:
        """Counts between two shutdowns. Otherwise, the result would depend on where the flushes happen to fall."""
        stop(server)
        server.start()
        server.await_ready()
        await_idle(server)
        before = usage(server).written
        send(server, self.counted)
        await_idle(server)
        # When a child ends, the count from its /proc/PID/io is added to this one, in blocks of 512 bytes.
        others = resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock
        stop(server)
        if not (blocks := resource.getrusage(resource.RUSAGE_CHILDREN).ru_oublock - others):
            raise RuntimeError("the system counted no writes: set TMPDIR to a folder on a disk")
        return (blocks * 512 - before) / self.count


def node(plan: Plan) -> None:
    columns = ["workload", "µs", "bytes", "MiB", "Redis: µs", "bytes", "MiB", "time, to Redis"]
    if plan.baseline:
        columns += ["baseline: µs", "bytes", "MiB", "bytes, to baseline"]
    print_head(f"One node ({plan.store}): CPU time and bytes written for an action, and memory after loading", *columns)
    ratios = []
    for workload in plan.workloads():
        trial = Trial(workload)
        ours = trial.on_node(plan, plan.raftnode)
        theirs = trial.on_redis(plan.store)
        ratios.append(ours.seconds / theirs.seconds)
        cells = [workload.name, *ours.cells(), *theirs.cells(), f"{ratios[-1]:.1f}"]
        if plan.baseline:
            old = trial.on_node(plan, plan.baseline)
            cells += [*old.cells(), f"{ours.written / old.written:.2f}" if old.written else ""]
        print_row(*cells)
    print(f"\nTime, to Redis: geometric mean {geometric_mean(ratios):.1f}, worst {max(ratios):.1f}")
