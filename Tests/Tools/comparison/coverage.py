"""Finds the commands and options of a server that a node neither has, nor lacks on purpose."""

import re
from collections.abc import Iterator
from typing import Any

from harness.clients import RedisClient

from .catalog import plain

# The commands that a node lacks, unless its error names their type. They manage a server's process, files or slots.
ABSENT = """
    bgrewriteaof shutdown failover psync migrate restore-asking swapdb debug pfdebug pfselftest lolwut trimslots
    hotkeys commandlog clusterscan module|load module|loadex module|unload function|dump function|restore
    client|pause client|unpause client|capa client|import-source latency|graph memory|stats memory|malloc-stats
    script|debug cluster|meet cluster|forget cluster|replicate cluster|failover cluster|reset cluster|links
    cluster|count-failure-reports cluster|bumpepoch cluster|set-config-epoch cluster|saveconfig
    cluster|countkeysinslot cluster|getkeysinslot cluster|setslot cluster|addslots cluster|addslotsrange
    cluster|delslots cluster|delslotsrange cluster|flushslots cluster|flushslot cluster|migration cluster|slot-stats
    cluster|syncslots cluster|migrateslots cluster|getslotmigrations cluster|cancelslotmigrations
""".split()
# For each command, a pattern for the options that a node lacks.
CLIENT_FILTERS = "NOT-.*|NAME|IDLE|FLAGS|LIB-NAME|LIB-VER|DB|CAPA|IP|PRIMARY"
ABSENT_OPTIONS = {
    "bgsave": "CANCEL",
    "client|kill": CLIENT_FILTERS,
    "client|list": CLIENT_FILTERS + "|USER|L?ADDR|MAXAGE|SKIPME|YES|NO",
}


def options(docs: dict[str, Any]) -> set[str]:
    own = {docs["token"].upper()} if docs.get("token") else set()
    return own.union(*map(options, docs.get("arguments", [])))


def commands(client: RedisClient) -> dict[str, set[str]]:
    """Returns the options of each command and subcommand."""
    client.insist("HELLO", 3)
    docs = plain(client.insist("COMMAND", "DOCS"))
    parts = {name: part for each in docs.values() for name, part in each.get("subcommands", {}).items()}
    return {name.lower(): options(each) for name, each in (docs | parts).items()}


def gaps(server: RedisClient, node: RedisClient) -> Iterator[str]:
    theirs, own = commands(server), commands(node)
    for name, words in sorted(theirs.items()):
        if name in own:
            if lacking := [word for word in words - own[name] if not re.fullmatch(ABSENT_OPTIONS.get(name, ""), word)]:
                yield f"{name} lacks {sorted(lacking)}"
        elif not {name, name.split("|")[0]} & set(ABSENT) and b"raftnode has no" not in node.call(name).text:
            yield f"{name} is missing"
    categories = [f"@{name}" for name in plain(server.insist("ACL", "CAT"))]
    for name in [*categories, *sorted(theirs.keys() - own.keys())]:
        if node.call("ACL", "SETUSER", "coverage", "reset", f"-{name}").is_error:
            yield f"no rule can name {name}"
    node.insist("ACL", "DELUSER", "coverage")
