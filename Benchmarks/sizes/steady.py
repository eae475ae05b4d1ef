"""Three nodes serve a skewed mix at half of their capacity, through a backup and a verification."""

import json
import statistics
import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor

from harness.cluster import Cluster, eventually

from .chart import Sample, Span, chart
from .loads import Plan, Row, await_idle, write

MIX = {"reads": 0.8, "distribution": "zipfian"}


def back_up(plan: Plan, cluster: Cluster) -> None:
    folder = cluster.folder / "backups"
    folder.mkdir()
    plan.command(cluster.nodes, "backup", "schedule", folder.as_uri())
    with cluster.nodes[0].json() as client:
        eventually("a backup is complete", lambda: client.insist({"type": "backup"})["data"]["last"], 1_800)


def verify(plan: Plan, cluster: Cluster) -> None:
    plan.command(cluster.nodes, "verify", "--patience", 1_800)


def operate(plan: Plan, cluster: Cluster, start: float, is_over: threading.Event) -> list[Span]:
    spans = []
    for name, share, action in ("backup", 0.15, back_up), ("verify", 0.55, verify):
        if is_over.wait(start + share * plan.seconds - time.monotonic()):
            break
        began = time.monotonic() - start
        action(plan, cluster)
        spans.append(Span(name, began, time.monotonic() - start))
    return spans


def serve(plan: Plan, cluster: Cluster, rate: int) -> tuple[list[Sample], list[Span]]:
    samples, start, is_over = [], time.monotonic(), threading.Event()
    # A run for a fixed time would leave out the slowest requests at its end.
    requests = int(rate * max(plan.seconds / 60, 1))
    with ThreadPoolExecutor(1) as pool:
        operations = pool.submit(operate, plan, cluster, start, is_over)
        try:
            while time.monotonic() < start + plan.seconds or not operations.done():
                report = plan.bench(cluster.nodes, rate=rate, requests=requests, **MIX)
                p99_ms = report["latency_us"]["p99"] / 1_000
                samples.append(Sample(time.monotonic() - start, report["throughput"], p99_ms))
        finally:
            is_over.set()
    return samples, operations.result()


def steady(plan: Plan) -> Iterator[Row]:
    with Cluster(plan.raftnode, 3, is_steady=False) as cluster:
        write(cluster.await_leader(), range(plan.keys))
        for node in cluster.nodes:
            await_idle(node)
        capacity = plan.bench(cluster.nodes, duration=max(plan.seconds / 30, 1), **MIX)["throughput"]
        term = cluster.await_leader().status()["term"]
        samples, spans = serve(plan, cluster, int(capacity / 2))
        elections = max(node.status()["term"] for node in cluster.nodes) - term
    figures = {"keys": plan.keys, "capacity": capacity, "samples": samples, "spans": spans}
    (plan.output / "steady.json").write_text(json.dumps(figures))
    (plan.output / "steady.svg").write_text(chart(samples, spans))
    rate, p99 = statistics.harmonic_mean(each.rate for each in samples), [each.p99_ms for each in samples]
    served = f"{rate:,.0f} of {capacity:,.0f} requests per second"
    yield Row("the rate, to the capacity", rate / capacity, 0.49, served, is_minimum=True)
    latency = f"p99: median {statistics.median(p99):.1f} ms, highest {max(p99):,.0f} ms"
    yield Row(f"elections in {samples[-1].second:.0f} s", elections, 0, latency)
