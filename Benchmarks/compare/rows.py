"""Measures throughput and latency. Each row is one workload, which runs in turn on the servers it compares."""
import contextlib
import hashlib
from dataclasses import dataclass, field

import servers
import stats

KEYS = 10_000


@dataclass
class Row:
    """One workload. `systems` lists the servers to compare, in the order of the table."""

    id: str
    title: str
    systems: tuple
    options: dict
    where: str = "any"
    # Additional options by system.
    changes: dict = field(default_factory=dict)


DURABLE = ("raftnode", "etcd")
PIPELINED = {"clients": 50, "pipeline": 32}

SYNCED = ("raftnode", "redis-durable")
SCRIPT = "return(redis.call('SET',KEYS[1],ARGV[1]))"
# Each of these rows is compared with the first one. The collections have 10,000 members.
COMMANDS = [
    Row(name.lower().split()[0], f"durable {name}, 50 clients", SYNCED, {"clients": 50, **options}, "leader")
    for name, options in [
        ("SET", {}),
        ("HSET", {"write-command": "HSET hash field:{n} {value}"}),
        ("ZADD", {"write-command": "ZADD scores {n} member:{n}"}),
        ("LPUSH with BRPOP", {"write-command": "LPUSH queue {value}", "read-command": "BRPOP queue 1", "reads": 0.5,
                              "order": "alternating"}),
        ("EVALSHA", {"write-command": f"EVALSHA {hashlib.sha1(SCRIPT.encode()).hexdigest()} 1 key:{{n}} {{value}}"}),
    ]
]

ROWS = [
    Row("write-1", "durable writes, 1 client", DURABLE, {"clients": 1}),
    Row("write-64", "durable writes, 64 clients", DURABLE, {"clients": 64}),
    Row("write-512", "durable writes, 512 clients", DURABLE, {"clients": 512}),
    Row("read-1", "linearizable reads, 1 client, any node", DURABLE, {"clients": 1, "reads": 1}),
    Row("read-64", "linearizable reads, 64 clients, any node", DURABLE, {"clients": 64, "reads": 1}),
    Row("read-512", "linearizable reads, 512 clients, any node", DURABLE, {"clients": 512, "reads": 1}),
    Row("read-64-leader", "linearizable reads, 64 clients, at the leader", DURABLE,
        {"clients": 64, "reads": 1}, "leader"),
    Row("mix-64", "90 % reads, 10 % durable writes, 64 clients", DURABLE, {"clients": 64, "reads": 0.9}),
    Row("write-64-1k", "durable writes of 1 KiB, 64 clients", DURABLE, {"clients": 64, "value-bytes": 1024}),
    Row("write-64-16k", "durable writes of 16 KiB, 64 clients", DURABLE, {"clients": 64, "value-bytes": 16384}),
    Row("pipelined", "durable writes, 50 connections, 32 deep", SYNCED, PIPELINED, "leader"),
    Row("pipelined-read", "reads, 50 connections, 32 deep", SYNCED,
        {**PIPELINED, "reads": 1}, "leader"),
    Row("memory-write", "memory: writes, 50 clients", ("raftnode-memory", "redis"), {"clients": 50}, "leader"),
    Row("memory-read", "memory: reads, 50 clients, at the leader", ("raftnode-memory", "redis"),
        {"clients": 50, "reads": 1}, "leader"),
    Row("memory-write-any", "memory: writes, 50 clients, any node", ("raftnode-memory", "redis"), {"clients": 50}),
    Row("memory-pipelined", "memory: writes, 50 connections, 32 deep", ("raftnode-memory", "redis"),
        PIPELINED, "leader"),
    *COMMANDS,
]


def make(system, raftnode):
    """Creates the servers with the given name."""
    return {
        "raftnode": lambda: servers.Raftnode(raftnode, "database"),
        "raftnode-memory": lambda: servers.Raftnode(raftnode, "memory"),
        "raftnode-key": lambda: servers.Raftnode(raftnode, "database", has_key=True),
        "raftnode-5": lambda: servers.Raftnode(raftnode, "database", count=5),
        "etcd": servers.Etcd,
        "redis": lambda: servers.Redis(False),
        "redis-durable": lambda: servers.Redis(True),
    }[system]()


def fill(loads, server, keys, limit=None, value_bytes=100):
    """Writes each key once."""
    options = {"requests": keys, "keys": keys, "value-bytes": value_bytes}
    if isinstance(server, servers.Etcd):
        options["clients"] = 512
    else:
        options.update(PIPELINED, distribution="sequential")
    result = loads.run(server, options, limit=limit)
    server.await_rest()
    return result


def groups(rows):
    """Groups the rows that are compared with each other."""
    commands = [row for row in rows if row in COMMANDS]
    return [[row] for row in rows if row not in COMMANDS] + [commands] * bool(commands)


def measure(rows, loads, repeats, raftnode, say):
    """Runs a group of rows. Each row gets new servers, so that it doesn't depend on earlier ones. Rows and systems take
    turns, because the speed of a machine changes from minute to minute."""
    results = {row.id: {system: [] for system in row.systems} for row in rows}
    with contextlib.ExitStack() as stack:
        turns = [(row, system, stack.enter_context(make(system, raftnode))) for row in rows for system in row.systems]
        for row, _, server in turns:
            server.await_all()
            if row.options.get("reads"):
                fill(loads, server, KEYS)
            if row.id == "evalsha":
                loads.run(server, {"requests": 1, "clients": 1, "write-command": f"SCRIPT LOAD {SCRIPT}"})
        for _ in range(repeats):
            for row, system, server in turns:
                options = {"keys": KEYS, "value-bytes": 100, **row.options, **row.changes.get(system, {})}
                results[row.id][system].append(loads.run(server, options, row.where))
                server.await_idle()
            turns.reverse()
    outcomes = []
    for row in rows:
        systems = {system: summarize(runs) for system, runs in results[row.id].items()}
        say(f"{row.title}: " + ", ".join(f"{name} {systems[name]['throughput']['median']:,.0f}/s" for name in systems))
        outcomes.append({"id": row.id, "title": row.title, "options": row.options, "where": row.where, "systems": systems})
    return outcomes


def summarize(runs):
    """Summarizes the repeated runs of one workload on one system."""
    return {
        "throughput": stats.summary(stats.field(runs, "throughput")),
        "p50_ms": stats.summary([value / 1e3 for value in stats.field(runs, "latency_us.p50")]),
        "p99_ms": stats.summary([value / 1e3 for value in stats.field(runs, "latency_us.p99")]),
        "p999_ms": stats.summary([value / 1e3 for value in stats.field(runs, "latency_us.p99.9")]),
        "max_ms": stats.summary([value / 1e3 for value in stats.field(runs, "latency_us.max")]),
        "nodes_cpu_per_million": stats.summary(stats.field(runs, "nodes_cpu_per_million")),
        "generator_cpu_share": stats.summary([run["generator_cpu_seconds"] / run["seconds"] for run in runs]),
        "longest_gap_ms": stats.summary(stats.field(runs, "longest_gap_ms")),
        "errors": stats.total(run["errors"] for run in runs),
    }
