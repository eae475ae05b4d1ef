"""Measures the HTTP API for keys: its cost beside the JSON protocol's, and the time to open the tree of keys.

A cost is the processor time of one in-memory node for a request, so that neither replication nor a disk hides the
protocol's share. Both protocols keep their connections, and have one request at a time on each.
Exits with 1 if a target is missed."""

import argparse
import base64
import json
import sys
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack
from itertools import islice
from statistics import median

from harness.clients import Connection
from harness.cluster import Cluster, Node
from harness.web import KeyClient
from sizes.loads import Cost, Row, usage

ROUNDS = 3
KEYS = [f"app/setting-{number}" for number in range(1_000)]
VALUE = "v" * 100
USER, PASSWORD = "app", "a password of some length"
GROUPS = 10_000


def http_request(key: str, writes: bool) -> bytes:
    """Has the headers of curl, with the login that each request needs."""
    login = base64.b64encode(f"{USER}:{PASSWORD}".encode()).decode()
    head = f"{'PUT' if writes else 'GET'} /v1/keys/{key} HTTP/1.1\r\nHost: 127.0.0.1:5000\r\n"
    head += f"Authorization: Basic {login}\r\nUser-Agent: curl/8.14.1\r\nAccept: */*\r\n"
    body = f"Content-Type: text/plain\r\nContent-Length: {len(VALUE)}\r\n\r\n{VALUE}"
    return (head + (body if writes else "\r\n")).encode()


def json_request(key: str, writes: bool) -> bytes:
    fields = {"type": "put", "key": key, "value": VALUE} if writes else {"type": "get", "key": key}
    return json.dumps(fields, separators=(",", ":")).encode() + b"\n"


def read_http(client: Connection) -> bool:
    status, length = client.read_line(), 0
    while (line := client.read_line()) != b"\r\n":
        if line.startswith(b"Content-Length:"):
            length = int(line[15:])
    client.input.read(length)
    return status.startswith(b"HTTP/1.1 20")


def read_json(client: Connection) -> bool:
    return b'"error"' not in client.read_line()


def cost(node: Node, is_http: bool, writes: bool, connections: int, seconds: float) -> float:
    """Sends a request on each connection and then reads all answers, again and again. Returns the cost of one."""
    read: Callable[[Connection], bool] = read_http if is_http else read_json
    requests = [(http_request if is_http else json_request)(key, writes) for key in KEYS]
    login = json.dumps({"type": "login", "user": USER, "password": PASSWORD, "keep": True}).encode()
    with ExitStack() as stack:
        clients = [stack.enter_context(Connection(node.port)) for _ in range(connections)]

        def send_round(messages: list[bytes]) -> None:
            for client, message in zip(clients, messages, strict=False):
                client.socket.sendall(message)
            if not all([read(client) for client in clients]):
                raise RuntimeError("a request has failed")

        send_round(requests if is_http else [login] * connections)
        before, count, end = usage(node).seconds, 0, time.monotonic() + seconds
        while time.monotonic() < end:
            send_round(requests[count % len(KEYS) :][:connections])
            count += connections
        return float(usage(node).seconds - before) / count


def cost_rows(executable: str, seconds: float) -> Iterator[Row]:
    with Cluster(executable, 1, store="memory") as cluster, cluster.nodes[0].redis() as admin:
        admin.insist("MSET", *(word for key in KEYS for word in (key, VALUE)))
        admin.insist("ACL", "SETUSER", USER, "on", f">{PASSWORD}", "~*", "+@read", "+@write")
        for writes in (False, True):
            for connections in (1, 50):
                rounds = [
                    [cost(cluster.nodes[0], is_http, writes, connections, seconds) for is_http in (True, False)]
                    for _ in range(ROUNDS)
                ]
                over_http, over_json = (Cost(median(costs)) for costs in zip(*rounds, strict=True))
                name = f"a {'write' if writes else 'read'} over HTTP to one in JSON, with {connections} at once"
                yield over_http.compared(over_json, name, 1.5)


def tree_row(executable: str, store: str, keys: int) -> Row:
    """Half of the keys are in one group, and half in many. Each page is read once, so no cache has it from before."""
    names = (f"session:{n:08}" if n % 2 else f"user/{n // 2 % GROUPS:05}/item/{n}" for n in range(keys))
    with Cluster(executable, 1, store=store, arguments=["--verify", "off"]) as cluster:
        with cluster.nodes[0].redis() as client:
            while batch := list(islice(names, 1_000)):
                client.insist("MSET", *(word for name in batch for word in (name, "value")))
        times = {}
        for prefix, children in [("", 2), ("session:", 1_000), ("user/", 1_000)]:
            start = time.monotonic()
            with KeyClient(cluster.nodes[0].port) as browser:
                page = browser.call("listKeys", prefix=prefix, delimiter="/:", limit=1_000).json
            times[prefix] = time.monotonic() - start
            if len(page["data"]) + len(page["prefixes"]) != children:
                raise RuntimeError(f"the page of '{prefix}' doesn't have {children} children: {page!r:.300}")
    figures = ", ".join(f"{seconds * 1e3:.1f}" for seconds in times.values()) + " ms"
    name = f"seconds for the root, 1,000 keys and 1,000 groups among {keys:,} keys, with the store `{store}`"
    return Row(name, sum(times.values()), 1, figures)


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable")
    parser.add_argument("--stores", nargs="*", default=["memory", "log", "database"], help="for the tree")
    parser.add_argument("--keys", type=int, default=3_000_000, help="in the tree; at least 2,000")
    parser.add_argument("--seconds", type=float, default=1.5, help="of each measurement of a cost")
    options = parser.parse_args()
    is_met = True
    print("| one node | figures | result | target |\n|---|---|---|---|")
    trees = (tree_row(options.executable, store, options.keys) for store in options.stores)
    for rows in (cost_rows(options.executable, options.seconds), trees):
        for row in rows:
            print(row, flush=True)
            is_met &= row.is_met
    return 0 if is_met else 1


if __name__ == "__main__":
    sys.exit(main())
