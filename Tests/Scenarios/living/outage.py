"""A leader that is cut off from its peers, but not from its clients. Each node has a network namespace.

`python3 -m living.outage EXECUTABLE` runs in new network and mount namespaces, and prints the seconds of each check.
"""

import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, suppress

import redis
from harness.cluster import eventually
from redis.backoff import NoBackoff
from redis.cluster import ClusterNode
from redis.retry import Retry

HOSTS = [f"10.98.0.{number}" for number in (1, 2, 3)]
PORT = 5000


def shell(text: str) -> None:
    subprocess.run(["sh", "-ec", text], check=True)


def start(executable: str, folder: str, stack: ExitStack) -> None:
    shell("""mount -t tmpfs none /run; ip link set lo up
        ip link add bridge0 up type bridge; ip address add 10.98.0.254/24 dev bridge0""")
    for number, host in enumerate(HOSTS):
        shell(f"""ip netns add {host}; ip link add link{number} up master bridge0 type veth peer eth0 netns {host}
            ip -n {host} address add {host}/24 dev eth0; ip -n {host} link set eth0 up; ip -n {host} link set lo up""")
        peers = ",".join(f"{peer}:{PORT}" for peer in HOSTS)
        options = ["--ip", f"{host}:{PORT}", "--peers", peers, "--volume", f"{folder}/{host}", "--store", "database"]
        options += ["--trust", "10.98.0.254"]
        node = subprocess.Popen(["ip", "netns", "exec", host, executable, *options], stderr=subprocess.DEVNULL)
        stack.callback(node.wait)
        stack.callback(node.kill)


def ask(host: str, request: str) -> bytes:
    with socket.create_connection((host, PORT), 5) as connection:
        connection.sendall(request.encode())
        return connection.recv(1 << 16)


def leads(host: str) -> bool:
    return bool(json.loads(ask(host, '{"type":"status"}\n'))["role"] == "leader")


def main() -> None:
    with tempfile.TemporaryDirectory() as folder, ExitStack() as stack:
        start(sys.argv[1], folder, stack)
        eventually("all nodes are ready", lambda: all(ask(host, "SET ready 1\r\n") == b"+OK\r\n" for host in HOSTS))
        leader = eventually("a node leads", lambda: next(filter(leads, HOSTS), None))
        # The clients ask the leader first, and have no timeout.
        nodes = [(host, PORT) for host in sorted(HOSTS, key=lambda host: host != leader)]
        sentinel = redis.Sentinel(nodes, sentinel_kwargs={"retry": Retry(NoBackoff(), 0)}).master_for("mymaster")
        cluster = redis.RedisCluster(startup_nodes=[ClusterNode(*node) for node in nodes])
        for client in (sentinel, cluster):
            client.set("a", 1)

        def waiting(request: str, expected: bytes) -> Callable[[], bool]:
            connection = stack.enter_context(socket.create_connection((leader, PORT), 30))
            connection.sendall(request.encode())
            # Subscriptions and watches begin with a confirmation.
            if not request.startswith("BLPOP"):
                connection.recv(1, socket.MSG_PEEK)
            return lambda: expected in connection.makefile("rb").read()

        def writing(client: "redis.Redis | redis.RedisCluster") -> Callable[[], bool]:
            def write() -> bool:
                with suppress(redis.RedisError, redis.exceptions.RedisClusterException):
                    return bool(client.set("b", 1))
                return False

            return lambda: eventually("a write succeeds", write, 30)

        checks = {
            "a Sentinel client writes again": writing(sentinel),
            "a Cluster client writes again": writing(cluster),
            "a subscriber is disconnected": waiting("SUBSCRIBE news\r\n", b"subscribe"),
            "a blocked client is disconnected": waiting("BLPOP queue 0\r\n", b""),
            "a watch is told": waiting('{"type":"watch","key":"a"}\n', b"not_ready"),
        }
        eventually("the client waits", lambda: b"blocked_clients:1" in ask(leader, "INFO clients\r\n"))
        shell("; ".join(f"ip -n {leader} route add blackhole {host}" for host in HOSTS if host != leader))
        cut = time.monotonic()

        def seconds(check: Callable[[], bool]) -> float:
            with suppress(Exception):
                if check():
                    return time.monotonic() - cut
            return float("inf")

        pool = ThreadPoolExecutor(len(checks))
        results = {name: pool.submit(seconds, check) for name, check in checks.items()}
        print(json.dumps({name: result.result(40) for name, result in results.items()}))


if __name__ == "__main__":
    if os.readlink("/proc/self/ns/net") == os.readlink(f"/proc/{os.getppid()}/ns/net"):
        sys.exit(__doc__)
    main()
