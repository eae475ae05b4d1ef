"""Seeded requests for every operation in the description of the HTTP API."""

import random
from typing import Any

from harness.clients import JSON
from harness.web import OPERATIONS, KeyClient

from .steps import SECRET, WORDS, Step

VALUES: dict[str, list[Any]] = {
    "namespace": WORDS["database"],
    "prefix": ["", "a", "a/"],
    "delimiter": ["/", "/:"],
    "match": ["*", "*1"],
    "field": ["f", "g"],
    "path": ["$", "$.text"],
    "ttl": [10**6],
    "limit": [1, 7],
    "values": ["true", "false"],
    "consistency": ["linearizable", "stale"],
    **{name: ["<own start>"] for name in ("at", "from", "to", "if_unchanged_since")},
}
CONDITIONS = [{}, {}, {}, {"If-None-Match": "*"}, {"If-Match": "*"}, {"If-Match": '"7"'}]


def step(name: str, draw: random.Random, mark: str) -> Step:
    operation = OPERATIONS[name]
    query = {
        parameter: draw.choice(VALUES[parameter])
        for parameter, entry in operation.parameters.items()
        if parameter in VALUES and (entry.get("required") or draw.random() < 0.35)
    }
    headers = draw.choice(CONDITIONS) | draw.choice([{}, {"Content-Type": "application/json"}])
    body = f'{{"text":"{mark}"}}' if operation.has_body else None
    key = draw.choice(["a/1", "a/b/1", "a:2", "h", f"a/{mark}"])
    return Step(
        f"http {name}", "http", requests=[{"name": name, "key": key, "body": body, "headers": headers, **query}]
    )


def http_conversation(seed: int) -> list[tuple[bool, Step]]:
    """Returns the steps of both teams, each with whether it's the neighbor's."""
    draw = random.Random(seed)
    names = [*OPERATIONS, "putKey", "putKey", "putField", "getKey", "listKeys"] * 5
    draw.shuffle(names)
    pairs = zip(draw.sample(names, len(names)), names, strict=True)
    return [
        each for other, own in pairs for each in [(True, step(other, draw, SECRET)), (False, step(own, draw, "own"))]
    ]


def send_http(client: KeyClient, request: JSON) -> JSON:
    """Returns all of a response but its times, and the lengths that they have."""
    response = client.call(**request)
    is_json = response.headers["Content-Type"] in ("application/json", "text/event-stream")
    body = response.json if is_json else response.body.decode()
    return {"status": response.status, "fields": sorted(set(response.headers) - {"Raftnode-Age"}), "body": body}
