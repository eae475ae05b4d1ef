"""Measures how performance scales with the number of nodes, keys and connections, and with the load."""
import contextlib
import time

import rows
import stats


def in_turns(loads, repeats, first, second):
    """Runs two workloads in turn and returns the results of both. Each is given as a server, its options, and the node
    to use."""
    results = ([], [])
    for repeat in range(repeats):
        for which in ((0, 1) if repeat % 2 == 0 else (1, 0)):
            server, options, where = (first, second)[which]
            results[which].append(loads.run(server, options, where))
    return results


def throughputs(title, results, say, note=None, unit="writes/s"):
    more, base = (stats.summary(stats.field(runs, "throughput")) for runs in results)
    outcome = {"title": title, "unit": unit, "more": more, "base": base,
               "ratio": more["median"] / base["median"], "note": note,
               "errors": sum(run["failed"] for runs in results for run in runs)}
    say(f"{title}: {outcome['ratio']:.2f}")
    return outcome


def latencies(title, results, percentiles, say, note=None):
    """Compares latencies. The report shows only the first percentile."""
    outcome = {"title": title, "unit": "ms", "note": note,
               "errors": sum(run["failed"] for runs in results for run in runs)}
    told = []
    for percentile in percentiles:
        more, base = (
            stats.summary([value / 1e3 for value in stats.field(runs, f"latency_us.{percentile}")])
            for runs in results)
        suffix = f"_{percentile}" if told else ""
        outcome.update({f"more{suffix}": more, f"base{suffix}": base})
        outcome[f"ratio{suffix}"] = more["median"] / max(base["median"], 1e-9)
        told.append(f"{percentile} {outcome[f'ratio{suffix}']:.2f}")
    say(f"{title}: {', '.join(told)}")
    return outcome


def of_clusters(first, second, title, loads, repeats, raftnode, say):
    """Compares durable writes to two clusters that run side by side."""
    with contextlib.ExitStack() as stack:
        servers = [stack.enter_context(rows.make(name, raftnode)) for name in (first, second)]
        for server in servers:
            server.await_all()
        options = {"clients": 64, "keys": rows.KEYS}
        results = in_turns(loads, repeats, *((server, options, "any") for server in servers))
    return throughputs(f"durable writes, 64 clients: {title}", results, say)


def nodes(*run):
    return of_clusters("raftnode-5", "raftnode", "5 nodes to 3", *run)


def keys(loads, repeats, raftnode, many, limit, say):
    """Compares a cluster with many keys to one with few. Uses fewer keys if filling it would take more than `limit`
    seconds."""
    note = None
    with contextlib.ExitStack() as stack:
        full, small = (stack.enter_context(rows.make("raftnode", raftnode)) for _ in range(2))
        for server in (full, small):
            server.await_all()
        rows.fill(loads, small, rows.KEYS)
        written, began, part = 0, time.monotonic(), max(1, many // 20)
        rate = rows.fill(loads, full, part)["throughput"]
        wanted = many
        if many / max(rate, 1) > limit:
            wanted = int(rate * limit)
            note = f"only {wanted:,} keys: more would have taken longer than {limit} s"
        written = rows.fill(loads, full, wanted, limit=3 * limit)["succeeded"]
        results = in_turns(
            loads, repeats, (full, {"clients": 64, "keys": wanted}, "any"),
            (small, {"clients": 64, "keys": rows.KEYS}, "any"))
    return throughputs(
        f"durable writes, 64 clients: {written:,} keys to {rows.KEYS:,}", results, say, note)


def connections(loads, repeats, raftnode, many, say):
    with rows.make("raftnode", raftnode) as server:
        server.await_all()
        results = in_turns(
            loads, repeats, (server, {"clients": many, "keys": rows.KEYS, "timeout": 30}, "any"),
            (server, {"clients": 64, "keys": rows.KEYS}, "any"))
    return throughputs(f"durable writes: {many:,} connections to 64", results, say)


def half_load(loads, repeats, raftnode, say):
    """Compares latencies at half load and at idle. Each latency counts from the time when the request was due."""
    with rows.make("raftnode", raftnode) as server:
        server.await_all()
        options = {"clients": 64, "keys": rows.KEYS}
        capacity = stats.median([loads.run(server, options)["throughput"] for _ in range(3)])
        half = {**options, "rate": max(1, round(capacity / 2))}
        idle = {**options, "rate": max(1, round(min(100, capacity / 100)))}
        results = in_turns(loads, repeats, (server, half, "any"), (server, idle, "any"))
    return latencies(
        f"latency of durable writes at half load ({half['rate']:,}/s) to idle ({idle['rate']:,}/s)", results,
        ("p50", "p99"), say, "medians; p99 is in the result file")


def measure(loads, repeats, raftnode, is_quick, say):
    yield lambda: nodes(loads, repeats, raftnode, say)
    yield lambda: keys(loads, repeats, raftnode, 300_000 if is_quick else 10_000_000, 20 if is_quick else 120, say)
    yield lambda: connections(loads, repeats, raftnode, 1_000 if is_quick else 5_000, say)
    yield lambda: half_load(loads, repeats, raftnode, say)
