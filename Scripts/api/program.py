"""What scripts and clients see of the built programs, as lines `Subject: fact`.

Commands and options come from the programs' own descriptions. Routes, fields of replies and exit statuses come from
a running cluster.
"""

import http.client
import json
import pathlib
import re
import subprocess
import time
from collections.abc import Iterator
from typing import Any

from harness.cluster import Cluster, Node

ROUTES = ("/", "/livez", "/readyz", "/health", "/metrics")


def run(executable: pathlib.Path, *arguments: str) -> subprocess.CompletedProcess[str]:
    command = [str(executable), *arguments]
    return subprocess.run(command, capture_output=True, stdin=subprocess.DEVNULL, text=True, check=False, timeout=120)


def command_lines(description: dict[str, Any], parent: str = "") -> Iterator[str]:
    """The lines of a command and its subcommands, as ArgumentParser describes them."""
    name = f"{parent} {description['commandName']}".strip()
    yield f"{name}: command"
    # A command also takes the arguments of its default subcommand, whose name may be left out.
    subcommands = {each["commandName"]: each for each in description.get("subcommands", [])}
    default = subcommands.get(description.get("defaultSubcommand"), {})
    position = 0
    for argument in description.get("arguments", []) + default.get("arguments", []):
        position += argument["kind"] == "positional"
        names = [("--" if each["kind"] == "long" else "-") + each["name"] for each in argument.get("names", [])]
        for spelling in names or [str(position)]:
            if spelling not in ("-h", "--help", "--version"):
                yield f"{name}: {argument['kind']} {spelling}"
        if not argument["isOptional"]:
            yield f"{name}: needs {min(names) if names else position}"
    for subcommand in description.get("subcommands", []):
        if subcommand["commandName"] != "help":
            yield from command_lines(subcommand, name)


def described(executable: pathlib.Path, *command: str) -> Iterator[str]:
    description = json.loads(run(executable, *command, "--experimental-dump-help").stdout)["command"]
    return command_lines(description, executable.name if command else "")


def manual_lines(raftnode: pathlib.Path) -> Iterator[str]:
    """The commands, and what only the manual page lists: the options of a node, exit statuses and variables."""
    manual = run(raftnode, "manual").stdout.replace("\\-", "-")
    sections = dict(re.findall(r'^\.SH "?([A-Z ]+)"?\n(.*?)(?=^\.SH|\Z)', manual, re.MULTILINE | re.DOTALL))
    items = {title: re.findall(r"^\.TP\n\.B (.*)", text, re.MULTILINE) for title, text in sections.items()}
    for item in items["OPTIONS OF A NODE"]:
        words = item.replace(", ", " ").split()
        names = [word for word in words if word.startswith("-")]
        yield from (f"raftnode run: {'flag' if names == words else 'option'} {name}" for name in names)
    yield from (f"raftnode: exit status {item}" for item in items["EXIT STATUS"])
    for item in items.get("ENVIRONMENT", []):
        yield from (f"raftnode: variable {name}" for name in re.findall(r"\b[A-Z][A-Z0-9_]+\b", item))
    for command in sorted(set(re.findall(r'^\.SS "?raftnode ([a-z-]+)', manual, re.MULTILINE))):
        yield from described(raftnode, command)


def fields(value: object, path: str = "") -> Iterator[str]:
    """The paths of all fields in a JSON value, each also with its type unless it's null, and the codes of errors."""
    if path:
        yield f"field {path}"
    if path and value is not None:
        kinds = {dict: "an object", list: "an array", str: "a string", bool: "a boolean"}
        yield f"field {path} is {kinds.get(type(value), 'a number')}"
    if path in ("error.code", "error.outcome"):
        yield f"field {path} is {json.dumps(value)}"
    if isinstance(value, dict):
        for name, member in value.items():
            yield from fields(member, f"{path}.{name}".lstrip("."))
    elif isinstance(value, list):
        for element in value:
            yield from fields(element, f"{path}[]")


def requests(node: Node, folder: pathlib.Path) -> dict[str, dict[str, Any]]:
    """Requests of every type, by the subject of their lines. Each runs after the ones before it."""
    return {
        "put": {"type": "put", "key": "a", "value": 1, "version": True, "ttl": 600},
        "put, unmet": {"type": "put", "key": "a", "value": 2, "if_absent": True},
        "put, no key": {"type": "put"},
        "get": {"type": "get", "key": "a", "version": True, "ttl": True},
        "get, stale": {"type": "get", "key": "a", "consistency": "stale"},
        "incr": {"type": "incr", "key": "n", "version": True},
        "batch": {"type": "batch", "ops": [{"type": "incr", "key": "n"}, {"type": "put", "key": "b", "value": "x"}]},
        "batch, unmet": {"type": "batch", "ops": [{"type": "incr", "key": "b"}]},
        "scan": {"type": "scan", "limit": 1, "version": True},
        "namespaces": {"type": "namespaces"},
        "delete": {"type": "delete", "key": "b"},
        "peers": {"type": "peers"},
        "add_peer": {"type": "add_peer", "payload": node.address},
        "ping": {"type": "ping"},
        "status": {"type": "status"},
        "lease": {"type": "lease"},
        "member, unknown": {"type": "member", "action": "remove", "addr": "n1"},
        "transfer, unknown": {"type": "transfer", "addr": "n1"},
        "session": {"type": "session"},
        "login, wrong": {"type": "login", "user": "nobody", "password": "wrong"},
        "user": {"type": "user", "action": "list"},
        "backup": {"type": "backup"},
        "backup schedule": {"type": "backup", "action": "schedule", "to": folder.as_uri(), "every": 3600, "copies": 48},
        "unknown": {"type": "no such type"},
    }


def replies(node: Node, folder: pathlib.Path) -> Iterator[tuple[str, object]]:
    with node.json() as client, node.json() as watcher:
        yield "watch", watcher.ask({"type": "watch", "key": "a", "id": "w"})
        for subject, request in requests(node, folder).items():
            reply = client.ask(request)
            # A release that doesn't know a request promises nothing about it.
            if subject == "unknown" or reply.get("error", {}).get("code") != "unknown_type":
                yield subject, reply
        client.insist({"type": "delete", "key": "a"})
        yield from (("event", json.loads(watcher.read_line())) for _ in range(2))
        yield "unwatch", watcher.ask({"type": "unwatch", "id": "w"})


def http_lines(node: Node) -> Iterator[str]:
    for route in ROUTES:
        connection = http.client.HTTPConnection("127.0.0.1", node.port, timeout=60)
        try:
            connection.request("GET", route)
            response = connection.getresponse()
            body = response.read().decode()
        except http.client.BadStatusLine:
            # Version 0.2 doesn't speak HTTP.
            return
        finally:
            connection.close()
        kind = response.headers.get_content_type()
        yield f"GET {route}: {response.status} {kind}"
        if kind == "application/json":
            yield from (f"GET {route}: {field}" for field in fields(json.loads(body)))
        yield from (f"GET {route}: metric {metric}" for metric in re.findall(r"^# TYPE (.*)", body, re.MULTILINE))


def result_lines(raftnode: pathlib.Path, subject: str, *arguments: str) -> Iterator[str]:
    """The exit status of a command, and the fields that it prints."""
    result = run(raftnode, *arguments)
    if result.returncode == 64 and "there is no command" in result.stderr:
        return
    # The verdict of `status` depends on the machine, such as its free disk space.
    if arguments[0] != "status":
        yield f"raftnode {subject}: exits with {result.returncode}"
    if result.stdout.startswith("{"):
        yield from (f"raftnode {subject}: {field}" for field in fields(json.loads(result.stdout.splitlines()[0])))


def cluster_lines(raftnode: pathlib.Path, cluster: Cluster) -> Iterator[str]:
    """The lines of a running cluster. Some fields appear only after it has run for a second or two."""
    node, backups = cluster.await_leader(), cluster.folder / "backups"
    backups.mkdir(exist_ok=True)
    for subject, reply in replies(node, backups):
        yield from (f"reply to {subject}: {field}" for field in fields(reply))
    yield from http_lines(node)
    for command in ("status", "member list", "put c 1", "get c", "scan", "delete c", "get absent", "user list"):
        yield from result_lines(raftnode, f"{command} --json", *command.split(), "--json", "--ip", node.address)


def volume_lines(raftnode: pathlib.Path, cluster: Cluster) -> Iterator[str]:
    """The lines of the commands for files and stopped nodes. It stops the cluster."""
    node = cluster.await_leader()
    file, volume, address = str(cluster.folder / "snapshot"), str(cluster.folder / "restored"), node.address
    yield from result_lines(raftnode, "snapshot save --json", "snapshot", "save", file, "--ip", address, "--json")
    yield from result_lines(raftnode, "check, in use", "check", str(node.volume))
    # A node that stops writes its state. After a kill, it may have none yet, and then `check` has no field `applied`.
    for member in cluster.nodes:
        member.stop()
    commands = {
        "snapshot inspect --json": ["snapshot", "inspect", file, "--json"],
        "snapshot restore --json": ["snapshot", "restore", file, "--volume", volume, "--ip", address, "--json"],
        "check --json": ["check", str(node.volume), "--json"],
        "recover --json": ["recover", "--force-new-cluster", "--volume", volume, "--yes", "--json"],
        "get, no node": ["get", "a", "--ip", address, "--patience", "1"],
        "run, unknown option": ["--no-such-option"],
    }
    for subject, arguments in commands.items():
        yield from result_lines(raftnode, subject, *arguments)


def descriptions(build: pathlib.Path) -> set[str]:
    return {*manual_lines(build / "raftnode"), *described(build / "raftsim")}


def promised(build: pathlib.Path) -> set[str]:
    """The lines of a release's programs. It leaves out what a cluster shows only now and then."""
    raftnode = build / "raftnode"
    with Cluster(raftnode) as cluster:
        rounds = []
        for _ in range(12):
            rounds.append(set(cluster_lines(raftnode, cluster)))
            time.sleep(0.3)
        # A percentile is null after a second without such requests.
        steady = {line for line in set.intersection(*rounds[4:]) if not re.search(r"traffic\.\w+_us is ", line)}
        return descriptions(build) | steady | set(volume_lines(raftnode, cluster))


def observed(build: pathlib.Path, awaited: set[str]) -> set[str]:
    """The lines of today's programs. It asks a cluster for up to 30 seconds, until no awaited answer is missing."""
    raftnode = build / "raftnode"
    with Cluster(raftnode) as cluster:
        deadline = time.monotonic() + 30
        lines = set(cluster_lines(raftnode, cluster))
        subjects = tuple({line.partition(": ")[0] + ": " for line in lines})
        while any(line.startswith(subjects) for line in awaited - lines) and time.monotonic() < deadline:
            time.sleep(0.2)
            lines |= set(cluster_lines(raftnode, cluster))
        return descriptions(build) | lines | set(volume_lines(raftnode, cluster))
