"""Traefik's rate limiter and its configuration provider. All routes lead to Traefik's own service `ping`."""

import json
from collections import Counter
from collections.abc import Iterator

from harness.clients import RedisClient
from harness.cluster import free_ports

from .programs import installed
from .stage import Observation, Stage, settled
from .web import request

BURST = 10
ROUTES = 8


def start(stage: Stage, provider: dict[str, object]) -> int:
    """Returns the port of a new proxy, once it has the provider's route `/ready`."""
    [port] = free_ports(1)
    settings = {
        "global": {"checkNewVersion": False, "sendAnonymousUsage": False},
        "entryPoints": {"web": {"address": f"127.0.0.1:{port}"}},
        # Otherwise, `ping` gets an entry point of its own, on all interfaces.
        "ping": {"entryPoint": "web", "manualRouting": True},
        "providers": {"providersThrottleDuration": "50ms", **provider},
    }
    file = stage.folder / f"settings-{port}.yaml"
    file.write_text(json.dumps(settings))
    stage.start(installed("traefik"), f"--configFile={file}")
    stage.await_page(port, "/ready")
    return port


def router(path: str) -> dict[str, str]:
    return {"rule": f"Path(`{path}`)", "service": "ping@internal"}


def start_limiter(stage: Stage, redis_port: int) -> int:
    # No token returns during a run, so the counts are exact.
    limit = {
        "average": 1,
        "period": "1h",
        "burst": BURST,
        "sourceCriterion": {"requestHeaderName": "User"},
        "redis": {"endpoints": [f"127.0.0.1:{redis_port}"]},
    }
    routers = {"ready": router("/ready"), "limited": {**router("/"), "middlewares": ["limit"]}}
    file = stage.folder / f"routes-{redis_port}.yaml"
    file.write_text(json.dumps({"http": {"routers": routers, "middlewares": {"limit": {"rateLimit": limit}}}}))
    return start(stage, {"file": {"filename": str(file), "watch": False}})


def limit_rates(stage: Stage) -> Iterator[Observation]:
    """Two proxies at different nodes share each user's limit. Their script reads `HGETALL` by position."""
    proxies = [start_limiter(stage, port) for port in stage.ports]

    def visit(user: str, number: int) -> int:
        return request(proxies[number % 2], "GET", "/", headers={"User": user}).status

    def statuses(user: str) -> dict[int, int]:
        return dict(Counter(visit(user, number) for number in range(30)))

    yield Observation("statuses before the failover", statuses("ada"), {200: BURST, 429: 30 - BURST})
    # The leader dies while tokens are left, so a script that is lost or runs twice changes the counts.
    during = stage.through_failover(lambda number: visit("bob", number), BURST + 4)
    yield Observation("statuses during the failover", dict(Counter(during)), {200: BURST, 429: 4})
    yield Observation("statuses of a user without tokens", statuses("ada"), {429: 30})
    yield Observation("statuses of a new user", statuses("eve"), {200: BURST, 429: 30 - BURST})


def follow_routes(stage: Stage) -> Iterator[Observation]:
    """Routes are written at one node. Traefik turns keyspace events on, and receives them from another node."""

    def put(name: str, path: str) -> None:
        pairs = [(f"traefik/http/routers/{name}/{field}", value) for field, value in router(path).items()]
        with RedisClient(stage.ports[0]) as client:
            client.insist("MSET", *(word for pair in pairs for word in pair))

    put("ready", "/ready")
    proxy = start(stage, {"redis": {"endpoints": [f"127.0.0.1:{stage.ports[1]}"]}})

    def served() -> list[int]:
        return [number for number in range(ROUTES + 1) if request(proxy, "GET", f"/{number}").status == 200]

    yield Observation("routes at the start", served(), [])
    put("route0", "/0")
    yield settled("routes before the failover", served, [0])
    stage.through_failover(lambda number: put(f"route{number}", f"/{number}"), ROUTES)
    yield settled("routes after the failover", served, list(range(ROUTES)))
    put("route0", f"/{ROUTES}")
    yield settled("routes after a change", served, list(range(1, ROUTES + 1)))
    with RedisClient(stage.ports[0]) as client:
        client.insist("DEL", "traefik/http/routers/route1/rule", "traefik/http/routers/route1/service")
        yield settled("routes after a deletion", served, list(range(2, ROUTES + 1)))
        client.transaction(["PEXPIRE", f"traefik/http/routers/route2/{field}", 100] for field in ("rule", "service"))
        yield settled("routes after an expiry", served, list(range(3, ROUTES + 1)))
