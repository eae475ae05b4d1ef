"""Upgrades a cluster from the previous release, under clients on other machines that must keep their access.

    Scripts/python.sh Tests/Scenarios/upgrade-with-trust.py EXECUTABLE
"""

import sys
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from threading import Event

from harness.cluster import eventually
from harness.load import Violation
from harness.machines import Machine, Network, RemoteNode, has_namespaces
from harness.releases import PREVIOUS, build_release

HOSTS = ["10.0.0.1", "10.0.0.2", "10.0.0.3"]
ROOT = ("root", "secret")
SENTINEL_RECIPE = "ACL SETUSER default reset on nopass +sentinel +ping +subscribe +psubscribe &+switch-master"


def use_redis(machine: Machine, host: str) -> None:
    with machine.redis(host) as client:
        client.insist("INCR", "count")


def use_json(machine: Machine, host: str) -> None:
    with machine.json(host) as client:
        client.insist({"type": "put", "key": "color", "value": "blue"})


def scrape(machine: Machine, host: str) -> None:
    if (answer := machine.get(host, "/metrics", f"{host}:5000"))[0] != 200:
        raise Violation(f"/metrics at {host}: {answer}")


def use_sentinel(machine: Machine, host: str) -> None:
    with machine.redis(host) as client:
        client.insist("SENTINEL", "MASTERS")
        client.insist("AUTH", *ROOT)
        client.insist("INCR", "count")


class Clients:
    """They use the nodes that a load balancer would offer. Any error reply fails the trial."""

    def __init__(self, machine: Machine, uses: list[Callable[[Machine, str], None]]) -> None:
        self.machine, self.uses = machine, uses
        self.hosts = HOSTS
        self.rounds = 0
        self.end = Event()

    def run(self) -> None:
        while not self.end.is_set():
            for host in self.hosts:
                for use in self.uses:
                    use(self.machine, host)
            self.rounds += 1


def trial(new: Path, has_users: bool) -> None:
    with Network(build_release(PREVIOUS)) as network, ThreadPoolExecutor() as pool:
        # Clients that log in, or that explicit rules admit, need no trust.
        nodes = network.start_cluster("--store", "database", *([] if has_users else ["--trust", "10.8.0.0/24"]))
        remote, stranger = network.machine("10.8.0.5"), network.machine("10.9.0.7")
        if has_users:
            with nodes[0].machine.redis(HOSTS[0]) as admin:
                for line in ["ACL SETUSER root on >secret ~* &* +@all", "AUTH root secret", SENTINEL_RECIPE]:
                    admin.insist(*line.split())
            for node in nodes:
                node.await_ready()
        clients = Clients(remote, [use_sentinel] if has_users else [use_redis, use_json, scrape])
        running = pool.submit(clients.run)

        def offer(hosts: list[str]) -> None:
            clients.hosts, rounds = hosts, clients.rounds
            eventually("the clients have used the nodes", lambda: running.done() or clients.rounds >= rounds + 2)
            if running.done():
                running.result()

        def restart(node: RemoteNode, executable: Path) -> None:
            offer([host for host in HOSTS if host != node.machine.address])
            node.stop()
            node.start(executable)
            node.await_ready()
            offer(HOSTS)

        def level() -> int:
            with nodes[0].machine.json(HOSTS[0]) as client:
                return int(client.insist({"type": "status", **({"auth": ROOT} if has_users else {})})["level"])

        try:
            former = level()
            for node in nodes:
                restart(node, new)
            eventually("the level rises", lambda: level() > former)
            offer(HOSTS)
        finally:
            clients.end.set()
        running.result()
        with stranger.redis(HOSTS[0]) as client:
            if not client.call("GET", "color").is_error:
                raise Violation("a stranger is served after the upgrade")
        print(f"{'with' if has_users else 'without'} users: {clients.rounds} rounds of requests, and no error")


if __name__ == "__main__":
    if not has_namespaces():
        print("skipped: it needs root, unshare and ip")
        sys.exit()
    for users in (False, True):
        trial(Path(sys.argv[1]).resolve(), users)
