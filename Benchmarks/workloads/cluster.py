"""The throughput and latency of three disk-backed nodes, for clients of the leader that wait for each reply."""

import struct
import subprocess
import tempfile
from pathlib import Path

from ..sizes.loads import Server, await_idle, send
from .catalog import Workload
from .plan import Plan, print_head, print_row, redis

CLIENTS = 50
SECONDS_MAX = 8
USUAL = ["sessions", "queue", "ranking"]


def write_actions(workload: Workload, folder: Path) -> None:
    # Clients overtake each other. Without the lag, one could acknowledge a job before it is taken, and leave it behind.
    with (folder / "actions").open("wb") as file:
        for action in workload.script(range(5 * workload.actions), lag=CLIENTS):
            file.writelines(struct.pack("I", len(request)) + request for request in [*action, b""])


def run_clients(server: Server, folder: Path) -> tuple[float, float]:
    """Returns the actions per second, and the 99th percentile of their latency in milliseconds."""
    with (folder / "actions").open("rb") as actions:
        command = [str(word) for word in (folder / "clients", server.port, CLIENTS, SECONDS_MAX)]
        *latencies, seconds = map(float, subprocess.check_output(command, stdin=actions).split())
    return len(latencies) / seconds, sorted(latencies)[len(latencies) * 99 // 100] * 1e3


def on_nodes(plan: Plan, executable: Path, data: list[bytes], folder: Path) -> tuple[float, float]:
    with plan.cluster(executable, 3) as servers:
        send(servers.await_leader(), data)
        for server in servers.nodes:
            server.await_ready()
            await_idle(server)
        return run_clients(servers.await_leader(), folder)


def cluster(plan: Plan) -> None:
    columns = ["workload", "actions per second", "p99, ms", "synced Redis", "p99, ms"]
    if plan.baseline:
        columns += ["baseline", "p99, ms"]
    print_head(f"Three disk-backed nodes, and {CLIENTS} clients without pipelines", *columns)
    with tempfile.TemporaryDirectory(prefix="raftnode-") as temporary:
        folder = Path(temporary)
        subprocess.run(["cc", "-O2", Path(__file__).with_name("clients.c"), "-o", folder / "clients"], check=True)
        for workload in plan.workloads(USUAL):
            data = list(workload.data())
            write_actions(workload, folder)
            results = [on_nodes(plan, plan.raftnode, data, folder)]
            with redis() as server:
                send(server, data)
                results.append(run_clients(server, folder))
            if plan.baseline:
                results.append(on_nodes(plan, plan.baseline, data, folder))
            print_row(workload.name, *(cell for rate, p99 in results for cell in (f"{rate:,.0f}", f"{p99:.1f}")))
