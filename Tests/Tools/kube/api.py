"""A client of the API server, and a cache that follows its objects."""

import http.client
import json
import ssl
import threading
from collections.abc import Callable
from contextlib import closing
from pathlib import Path
from typing import Any, TypeVar

Object = dict[str, Any]
Value = TypeVar("Value")

# Both exist only in the cluster's own mount and network namespaces.
STATE = Path("/run/kube")
HOST = "10.99.0.1"
CERTIFICATE = STATE / "server.pem"
PRIVATE_KEY = STATE / "server.key"
TOKEN = STATE / "token"
PORT = 6443
CLAIMS = "persistentvolumeclaims"
GROUPS = {"endpointslices": "/apis/discovery.k8s.io/v1"}


class Rejected(Exception):
    """The API server has answered with an error."""


def send(method: str, path: str, body: Object | None = None) -> http.client.HTTPSConnection:
    connection = http.client.HTTPSConnection(HOST, PORT, context=ssl.create_default_context(cafile=CERTIFICATE))
    kind = "strategic-merge-patch+json" if method == "PATCH" else "json"
    headers = {"Authorization": f"Bearer {TOKEN.read_text()}", "Content-Type": f"application/{kind}"}
    connection.request(method, path, json.dumps(body) if body else None, headers)
    return connection


def request(method: str, path: str, body: Object | None = None) -> bytes:
    with closing(send(method, path, body)) as connection:
        response = connection.getresponse()
        if response.status >= 300:
            raise Rejected(f"{method} {path}: {response.read().decode()}")
        return response.read()


def identity(item: Object) -> tuple[str, str]:
    return item["metadata"].get("namespace", ""), item["metadata"]["name"]


def path_of(kind: str, item: Object) -> str:
    namespace, name = identity(item)
    return f"/api/v1/namespaces/{namespace}/{kind}/{name}"


class Cache:
    """The current objects of some kinds."""

    def __init__(self, *kinds: str) -> None:
        self.objects: dict[str, dict[tuple[str, str], Object]] = {kind: {} for kind in kinds}
        self.changed = threading.Condition()
        for kind in kinds:
            threading.Thread(target=self.follow, args=(kind,), daemon=True).start()

    def get(self, kind: str, namespace: str, name: str) -> Object | None:
        return self.objects[kind].get((namespace, name))

    def all(self, kind: str) -> list[Object]:
        return list(self.objects[kind].values())

    def wait(self, condition: Callable[[], Value], seconds: float | None = None) -> Value:
        with self.changed:
            return self.changed.wait_for(condition, seconds)

    def follow(self, kind: str) -> None:
        path = f"{GROUPS.get(kind, '/api/v1')}/{kind}"
        while True:
            listing = json.loads(request("GET", path))
            with self.changed:
                self.objects[kind] = {identity(item): item for item in listing["items"]}
                self.changed.notify_all()
            version = listing["metadata"]["resourceVersion"]
            with closing(send("GET", f"{path}?watch=1&resourceVersion={version}")) as watch:
                for event in map(json.loads, watch.getresponse()):
                    if event.get("type", "ERROR") == "ERROR":
                        break
                    with self.changed:
                        if event["type"] == "DELETED":
                            del self.objects[kind][identity(event["object"])]
                        else:
                            self.objects[kind][identity(event["object"])] = event["object"]
                        self.changed.notify_all()
