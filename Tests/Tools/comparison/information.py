"""Compares the form of INFO, of CLIENT INFO and LIST, and of the lines of MONITOR. Their values differ by nature."""

import re
from collections.abc import Iterator

from harness.clients import RedisClient

# The fields that a node lacks, by reason. A pattern that matches none of them counts as a difference.
ABSENT = {
    "they describe the build and the start of Redis": (
        "redis_git_.* redis_build_id monotonic_clock .*_api gcc_version process_supervised executable config_file "
        "listener.*"
    ),
    "a node has other timers and threads": "(configured_)?hz lru_clock io_thread.* .*eventloop_.* .*_main_thread",
    "a node counts its data and its process, but not its allocator": (
        "allocator_.* rss_overhead_.* mem_allocator mem_overhead_.* mem_not_counted_for_evict .*active_defrag_[^r].* "
        "used_memory_(overhead|startup|dataset_perc)"
    ),
    "scripts and functions are stored records, which only a scan could count": (
        "used_memory_(lua|vm|scripts|functions).* number_of_.* evicted_scripts"
    ),
    "a node neither forks, nor loads an RDB file, nor rewrites its log": (
        ".*_cow_.* current_(fork|save)_.* module_fork_in_progress rdb_last_load_.* aof_rewrites.* mem_aof_buffer"
    ),
    "the cluster records neither the number nor the duration of its backups": "rdb_saves rdb_last_bgsave_time_sec",
    "Raft replaces the backlog, the failover and the cluster bus": (
        "repl_backlog_.* mem_.*(replication|slaves|cluster).* sync_partial_.* master_(replid2|failover_state) "
        "second_repl_offset slave_expires_tracked_keys cluster_connections migrate_cached_sockets "
        "unexpected_error_replies"
    ),
    "entries of the log expire, evict and free data, without cycles or threads": (
        "expired_(stale|time)_.* expire_cycle_.* .*_eviction_exceeded_time lazyfree.*"
    ),
    "clients share one limit on memory": "client_recent_max_.* client_.*_limit_disconnections reply_buffer_.*",
    "a node doesn't count these, to keep requests cheap": (
        "watching_clients total_watched_keys clients_in_timeout_table total_blocking_keys_on_nokey "
        "tracking_total_items total_(reads|writes)_processed total_net_repl_input_bytes .*_repl_kbps "
        "expired_subkeys dump_payload_sanitizations"
    ),
}
# The sections and fields that only a node has.
ADDED = "Raft|raft_.*|server_name|module"
# A node's `os` lacks the kernel's version, and its `run_id` is its shorter id. Replication ids are random.
TEXTS = {"os", "run_id", "master_replid"}
# The fields that depend on earlier requests, except those that this comparison causes.
VARYING = r"(cmdstat|latency_percentiles_usec)_(?!set$).*|errorstat_(?!ERR$).*|db[1-9]\d*"
KEY = "information"


def form(value: str) -> str:
    """Hides numbers, but not how many decimals they have."""
    value = re.sub(r"^(\d+B|\d+\.\d\d[KMGTP])$", "size", value)
    # A node doesn't count the hashes whose fields expire.
    value = re.sub(r",subexpiry=\d+", "", value)
    return re.sub(r"-?\d+(\.\d+)?", lambda number: "0" + re.sub(r"\d", "0", number[1] or ""), value)


def fields(client: RedisClient) -> dict[str, str]:
    """Returns the section and the form of each field."""
    found, section = {}, ""
    for line in client.insist("INFO", "everything").text.decode().split("\r\n"):
        name, _, value = line.partition(":")
        if line.startswith("# "):
            section = line
        elif line and not re.fullmatch(f"{VARYING}|{ADDED}", name):
            found[name] = f"{section}: {'text' if name in TEXTS else form(value)}"
    return found


def sections(client: RedisClient, choice: str) -> str:
    names = re.findall(r"# (\w+)\r\n", client.insist("INFO", *choice.split()).text.decode())
    return " ".join(name for name in names if not re.fullmatch(ADDED, name))


def observe(port: int) -> dict[str, str]:
    with RedisClient(port) as client, RedisClient(port) as monitor:
        monitor.insist("MONITOR")
        client.insist("SET", KEY, bytes(range(256)), "EX", 100)
        start, _, words = monitor.read().text.decode().partition("] ")
        client.call("INCR", KEY)
        found = fields(client) | {"MONITOR": f"{form(start)}] {words}"}
        for choice in ("", "default", "all", "CPU server", "commandstats default", "modules", "unknown"):
            found[f"INFO {choice}"] = sections(client, choice)
        found["CLIENT INFO"] = form(client.insist("CLIENT", "INFO").text.decode())
        own = client.insist("CLIENT", "ID").text
        found["CLIENT LIST"] = form(client.insist("CLIENT", "LIST", "ID", own).text.decode())
        client.insist("DEL", KEY)
        return found


def differences(redis: int, node: int, _seed: int) -> Iterator[str]:
    wanted, found = observe(redis), observe(node)
    absent, explained = wanted.keys() - found.keys(), set()
    for pattern in " ".join(ABSENT.values()).split():
        names = {name for name in absent if re.fullmatch(pattern, name)}
        explained |= names
        if not names:
            yield f"INFO: no absent field matches {pattern}"
    for name in sorted((wanted.keys() | found.keys()) - explained):
        if wanted.get(name) != found.get(name):
            yield f"{name}: Redis {wanted.get(name)!r}, node {found.get(name)!r}"
