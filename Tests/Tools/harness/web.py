"""A client of the HTTP API for keys, on Python's own implementation of HTTP."""

import base64
import http.client
import json
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Self
from urllib.parse import quote, urlencode

import yaml

DESCRIPTION_FILE = next((Path(__file__).resolve().parents[3] / "Sources").glob("**/HTTP/openapi.yaml"))
DESCRIPTION: dict[str, Any] = yaml.safe_load(DESCRIPTION_FILE.read_text())


def resolved(part: dict[str, Any]) -> dict[str, Any]:
    """Returns a part of the description, or the one that it refers to."""
    if "$ref" not in part:
        return part
    _, _, group, name = part["$ref"].split("/")
    found: dict[str, Any] = DESCRIPTION["components"][group][name]
    return found


@dataclass(frozen=True)
class Operation:
    method: str
    path: str
    # The parameters of the query.
    parameters: dict[str, dict[str, Any]]
    has_body: bool
    responses: dict[str, Any]


def operations() -> Iterator[tuple[str, Operation]]:
    for path, item in DESCRIPTION["paths"].items():
        for method in sorted(item.keys() - {"parameters", "description"}):
            entry = item[method]
            parameters = map(resolved, item.get("parameters", []) + entry.get("parameters", []))
            query = {each["name"]: each for each in parameters if each["in"] == "query"}
            yield (
                entry["operationId"],
                Operation(method.upper(), path, query, "requestBody" in entry, entry["responses"]),
            )


OPERATIONS = dict(operations())


@dataclass(frozen=True)
class Response:
    status: int
    headers: http.client.HTTPMessage
    body: bytes

    @property
    def json(self) -> Any:
        return json.loads(self.body)

    @property
    def error(self) -> tuple[int, str]:
        assert self.status >= 400, self
        return self.status, self.json["error"]["code"]


class KeyClient:
    """One connection, which opens again if the node has closed it."""

    def __init__(self, port: int, login: tuple[str, str] | None = None) -> None:
        self.connection = http.client.HTTPConnection("127.0.0.1", port, timeout=120)
        self.login = login

    def __enter__(self) -> Self:
        return self

    def __exit__(self, *_: object) -> None:
        self.close()

    def close(self) -> None:
        self.connection.close()

    def begin(self, method: str, target: str, body: Any, headers: Mapping[str, str]) -> http.client.HTTPResponse:
        login = (
            {"Authorization": "Basic " + base64.b64encode(":".join(self.login).encode()).decode()} if self.login else {}
        )
        self.connection.request(method, target, body, {**login, **headers})
        return self.connection.getresponse()

    def ask(self, method: str, target: str, body: Any = None, headers: Mapping[str, str] | None = None) -> Response:
        """Of a watch, it returns only the first event."""
        response = self.begin(method, target, body, headers or {})
        if response.headers["Content-Type"] == "text/event-stream" and method == "GET":
            with response:
                return Response(response.status, response.headers, next(events(response))["data"].encode())
        return Response(response.status, response.headers, response.read())

    def call(
        self, name: str, key: str | bytes = "", body: Any = None, headers: Mapping[str, str] | None = None, **query: Any
    ) -> Response:
        """Sends an operation of the description."""
        return self.ask(OPERATIONS[name].method, target(name, key, query), body, headers)


def target(name: str, key: str | bytes, query: Mapping[str, Any]) -> str:
    return OPERATIONS[name].path.replace("{key}", quote(key)) + (f"?{urlencode(query)}" if query else "")


def events(response: http.client.HTTPResponse) -> Iterator[dict[str, str]]:
    """Yields the fields of each server-sent event."""
    fields: dict[str, str] = {}
    for line in response:
        name, _, value = line.decode().rstrip("\n").partition(": ")
        if value:
            fields[name] = value
        elif fields:
            yield fields
            fields = {}
