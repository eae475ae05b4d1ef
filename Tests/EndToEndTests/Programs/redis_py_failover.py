"""Kills the node that the Sentinel and Cluster clients of redis-py use. The arguments are the name of the master and
the ports of all nodes. Prints "done" if both clients carried on, and lost no acknowledged write.

CA names the authority of a cluster with a key. Then the clients log in as "app", with the password "app-secret"."""

import os
import signal
import sys
import time
from contextlib import suppress
from typing import Any

import redis
from redis.cluster import ClusterNode, RedisCluster
from redis.exceptions import RedisClusterException
from redis.sentinel import Sentinel

name, ports = sys.argv[1], [int(port) for port in sys.argv[2:]]
options: dict[str, Any] = {"decode_responses": True, "socket_timeout": 30}
if authority := os.environ.get("CA"):
    options.update(ssl=True, ssl_ca_certs=authority, username="app", password="app-secret")


def expect(found: object, wanted: object, what: str) -> None:
    if found != wanted:
        sys.exit(f"{what}: {found!r} instead of {wanted!r}")


def add(client: Any, key: str, number: int) -> None:
    """Repeats a write until it's acknowledged."""
    deadline = time.monotonic() + 60
    while time.monotonic() < deadline:
        with suppress(redis.RedisError, RedisClusterException):
            client.sadd(key, number)
            return
        time.sleep(0.02)
    sys.exit(f"the {key} client never failed over")


sentinel: Any = Sentinel([("127.0.0.1", port) for port in ports], sentinel_kwargs=options, **options)
seeds = [ClusterNode("127.0.0.1", port) for port in ports]  # type: ignore[no-untyped-call]
cluster: Any = RedisCluster(startup_nodes=seeds, **options)
clients = {"sentinel": sentinel.master_for(name), "cluster": cluster}
server = clients["sentinel"].info("server")
old = server["tcp_port"]
expect(clients["sentinel"].info("raft")["raft_role"], "leader", "the role of the master")
expect([node.port for node in cluster.get_primaries()], [old], "the primaries")

follower: Any = redis.Redis(host="127.0.0.1", port=next(port for port in ports if port != old), **options)
news = follower.pubsub()
news.subscribe("+switch-master")
news.psubscribe("+switch-*")
expect([news.get_message(timeout=30)["type"] for _ in range(2)], ["subscribe", "psubscribe"], "the subscriptions")
# This message must reach nobody.
expect(follower.publish("+switch-master", f"{name} a 1 b 2"), 0, "the receivers of a forged message")

for number in range(40):
    if number == 20:
        os.kill(server["process_id"], signal.SIGKILL)
    for key, client in clients.items():
        add(client, key, number)

for key, client in clients.items():
    expect(sorted(map(int, client.smembers(key))), list(range(40)), f"the writes of the {key} client")
for kind in ("message", "pmessage"):
    message = news.get_message(timeout=30)
    words = message["data"].split()
    expect((message["type"], words[:4]), (kind, [name, "127.0.0.1", str(old), "127.0.0.1"]), "the announcement")
    expect(int(words[4]) in set(ports) - {old}, True, "the new master is another node")
print("done")
