"""Compares what scripts and clients see of two executables: commands, options, routes, metrics and reply fields."""

import http.client
import json
import re
import subprocess
import time
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Any, NamedTuple

from harness.cluster import Cluster, Node, eventually
from harness.releases import ROOT

from .release import Break, mentions, user_pages

ROUTES = ("/", "/livez", "/readyz", "/health", "/metrics")
COMMANDS = ("status", "member list", "put c 1", "get c", "scan", "delete c", "get absent", "user list", "config get")
# Each runs after the ones before it. Some fail, to show the fields of errors.
REQUESTS: list[dict[str, Any]] = [
    {"type": "put", "key": "a", "value": 1, "version": True, "ttl": 600},
    {"type": "put", "key": "a", "value": 2, "if_absent": True},
    {"type": "get", "key": "a", "version": True, "ttl": True},
    {"type": "get", "key": "a", "consistency": "stale"},
    {"type": "incr", "key": "n", "version": True},
    {"type": "batch", "ops": [{"type": "incr", "key": "n"}, {"type": "put", "key": "b", "value": "x"}]},
    {"type": "batch", "ops": [{"type": "incr", "key": "b"}]},
    {"type": "scan", "limit": 1, "version": True},
    {"type": "delete", "key": "b"},
    {"type": "user", "action": "list"},
    *({"type": name} for name in ("namespaces", "peers", "ping", "status", "lease", "session", "backup")),
]


class Fact(NamedTuple):
    """Something that an executable offers, and its name in the manual."""

    text: str
    name: str


def output(executable: Path, *arguments: str) -> str:
    command = [str(executable), *arguments]
    result = subprocess.run(command, capture_output=True, stdin=subprocess.DEVNULL, text=True, check=False, timeout=120)
    return result.stdout


def command_facts(description: dict[str, Any], parent: str) -> Iterator[Fact]:
    """The facts of a command and its subcommands, as ArgumentParser describes them."""
    command = f"{parent} {description['commandName']}"
    yield Fact(f"the command {command}", command.removeprefix("raftnode "))
    # A command also takes the options of its default subcommand, whose name may be left out.
    subcommands = {each["commandName"]: each for each in description.get("subcommands", [])}
    default = subcommands.get(description.get("defaultSubcommand"), {})
    for argument in description.get("arguments", []) + default.get("arguments", []):
        for each in argument.get("names", []):
            name = ("--" if each["kind"] == "long" else "-") + each["name"]
            yield Fact(f"the {argument['kind']} {name} of {command}", name)
    for subcommand in subcommands.values():
        yield from command_facts(subcommand, command)


def described(raftnode: Path) -> Iterator[Fact]:
    """The commands with their options. Only the manual page lists the options of a node, and the variables."""
    manual = output(raftnode, "manual").replace("\\-", "-")
    for item in re.findall(r"^\.TP\n\.B (.*)", manual.partition('.SH "OPTIONS OF A NODE"')[2].split("\n.SH")[0], re.M):
        yield from (Fact(f"the option {name} of a node", name) for name in re.findall(r"(?<!\S)--?\w[\w-]*", item))
    yield from (Fact(f"the variable {name}", name) for name in re.findall(r"\bRAFTNODE_[A-Z_]+", manual))
    for command in set(re.findall(r'^\.SS "?raftnode ([a-z-]+)', manual, re.MULTILINE)):
        description = json.loads(output(raftnode, command, "--experimental-dump-help"))["command"]
        yield from command_facts(description, "raftnode")


def fields(value: object, subject: str, path: str = "") -> Iterator[Fact]:
    """The fields in a JSON value, each also with its type unless it's null."""
    if isinstance(value, list):
        for element in value:
            yield from fields(element, subject, f"{path}[]")
    # The problems depend on the machine's load, and percentiles are null after a second without requests.
    elif isinstance(value, dict) and not path.endswith("problems[]"):
        for name, member in value.items():
            inner = f"{path}.{name}".lstrip(".")
            yield Fact(f"the field {inner} of {subject}", name)
            if member is not None and not name.endswith("_us"):
                kind = {dict: "object", list: "array", str: "string", bool: "boolean"}.get(type(member), "number")
                yield Fact(f"the {kind} in {inner} of {subject}", name)
            yield from fields(member, subject, inner)


def route_facts(node: Node, route: str) -> Iterator[Fact]:
    connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)
    try:
        connection.request("GET", route)
        response = connection.getresponse()
        body, kind = response.read().decode(), response.headers.get_content_type()
    finally:
        connection.close()
    if response.status == 200:
        yield Fact(f"the route {route} with {kind}", route)
        yield from fields(json.loads(body) if kind == "application/json" else None, route)
    for name, metric in re.findall(r"^# TYPE (\w+) (\w+)", body, re.MULTILINE):
        yield Fact(f"the {metric} {name}", name)


def cluster_facts(cluster: Cluster) -> Iterator[Fact]:
    node = cluster.await_leader()
    with node.json() as client, node.json() as watcher:
        yield from fields(watcher.ask({"type": "watch", "key": "a", "id": "w"}), "the reply to watch")
        for request in REQUESTS:
            yield from fields(client.ask(request), f"the reply to {json.dumps(request)}")
        client.insist({"type": "delete", "key": "a"})
        yield from fields([json.loads(watcher.read_line()) for _ in range(2)], "an event")
    for route in ROUTES:
        yield from route_facts(node, route)
    for command in COMMANDS:
        printed = output(node.executable, *command.split(), "--json", "--ip", node.address)
        yield from fields([json.loads(line) for line in printed.splitlines()], f"raftnode {command} --json")


def make_backup(cluster: Cluster) -> None:
    """Some fields and metrics exist only after a backup."""
    folder = cluster.folder / "backups"
    folder.mkdir()
    with cluster.await_leader().json() as client:
        client.insist({"type": "backup", "action": "schedule", "to": folder.as_uri(), "every": 3600, "copies": 3})
        eventually("a backup is complete", lambda: client.insist({"type": "backup"})["data"]["last"])


def steady_facts(raftnode: Path) -> set[Fact]:
    """What a cluster shows every time that it is asked."""
    with Cluster(raftnode) as cluster:
        make_backup(cluster)
        rounds = []
        for _ in range(8):
            time.sleep(0.3)
            rounds.append(set(cluster_facts(cluster)))
        return set.intersection(*rounds[3:])


def absent_facts(raftnode: Path, awaited: set[Fact]) -> set[Fact]:
    """What a cluster doesn't show within 20 seconds. Some fields appear only after it has run for a while."""
    with Cluster(raftnode) as cluster:
        make_backup(cluster)
        deadline = time.monotonic() + 20
        while (awaited := awaited - set(cluster_facts(cluster))) and time.monotonic() < deadline:
            time.sleep(0.2)
        return awaited


def literal_facts(root: Path) -> set[Fact]:
    """The names with an underscore that the sources spell out. They stand in for the fields, metrics and error codes
    that a cluster shows only with sites or during a fault."""
    text = "".join(path.read_text() for path in root.glob("Sources/**/*.swift"))
    return {Fact(f"the name {name}", name) for name in re.findall(r'"([a-z]+(?:_[a-z]+)+)(?=\\?")', text)}


def documented(lost: Iterable[Fact], release: Path) -> list[Break]:
    manual = "\n".join(user_pages(release).values())
    return [Break(f"{fact.text} is gone", frozenset([fact.name])) for fact in lost if mentions(manual, fact.name)]


def simulator_breaks(release: Path, raftsim: Path) -> list[Break]:
    """The release's raftsim isn't built, so this takes its commands and options from its page."""
    page = (release / "Docs/reference/raftsim.md").read_text()
    shown = {*re.findall(r"(?<![\w-])--\w[\w-]*", page), *re.findall(r"^raftsim [a-z]+", page, re.MULTILINE)}
    description = json.loads(output(raftsim, "--experimental-dump-help"))["command"]
    offered = {fact.name for each in description["subcommands"] for fact in command_facts(each, "raftsim")}
    return [Break(f"{name} of the simulator is gone", frozenset([name])) for name in shown - offered]


def breaks(release: Path, old: Path, new: Path) -> list[Break]:
    lost = set(described(old)) - set(described(new))
    lost |= literal_facts(release) - literal_facts(ROOT)
    return documented(lost | absent_facts(new, steady_facts(old)), release)
