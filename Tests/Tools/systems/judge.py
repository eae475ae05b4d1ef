"""Runs a scene on a real Redis, then on three nodes whose leader dies, and compares the results."""

import time
from functools import cache

from harness.cluster import Cluster
from harness.redis_server import RedisServer

from . import client_cache, gitea, oauth2_proxy, seaweedfs, traefik
from .programs import installed
from .stage import Scene, Stage

SCENES: dict[str, Scene] = {
    "traefik_limiter": traefik.limit_rates,
    "traefik_provider": traefik.follow_routes,
    "seaweedfs": seaweedfs.store_files,
    "oauth2_proxy": oauth2_proxy.share_sessions,
    "gitea": gitea.host_repository,
    "redis_py_cache": client_cache.cache_reads,
}


@cache
def results_on_redis(name: str) -> list[object]:
    results = []
    with RedisServer(str(installed("redis-server"))) as redis, Stage([redis.port] * 2, lambda: None) as stage:
        for title, found, expected in SCENES[name](stage):
            if found != expected:
                raise AssertionError(f"the scene fails on Redis itself: {title}: {found} instead of {expected}")
            results.append(found)
    return results


def run(name: str, raftnode: str, store: str) -> str:
    """Returns a note, or raises an error at the first result that differs from that on Redis."""
    start = time.monotonic()
    references = results_on_redis(name)
    with Cluster(raftnode, store=store, is_steady=False) as cluster:
        leader = cluster.await_leader()

        def kill_leader() -> None:
            if leader.status()["role"] != "leader":
                raise AssertionError("another node was elected before the leader's death")
            leader.kill()

        with Stage([node.port for node in cluster.nodes if node is not leader], kill_leader) as stage:
            for (title, found, _), reference in zip(SCENES[name](stage), references, strict=True):
                if found != reference:
                    raise AssertionError(f"{title}: {found}, but on Redis {reference}")
        if leader.is_running:
            raise AssertionError("the scene hasn't killed the leader")
    return f"({len(references)} results, {time.monotonic() - start:.0f} s)"
