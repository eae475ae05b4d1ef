"""An HTTP client and an HTTP server, both for loopback only."""

import threading
from collections.abc import Iterator, Mapping
from contextlib import closing, contextmanager
from dataclasses import dataclass
from http.client import HTTPConnection
from http.cookies import SimpleCookie
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from urllib.parse import urlencode


@dataclass(frozen=True)
class Response:
    status: int
    headers: dict[str, str]
    body: bytes


def request(
    port: int, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
) -> Response:
    """Sends one request. It isn't repeated, because that would hide an error during the election."""
    return Browser().request(port, method, path, body, headers)


class Browser:
    """A client that keeps cookies, and follows no redirect."""

    def __init__(self, cookies: Mapping[str, str] | None = None) -> None:
        self.cookies = dict(cookies or {})

    def request(
        self, port: int, method: str, path: str, body: bytes | None = None, headers: Mapping[str, str] | None = None
    ) -> Response:
        cookies = "; ".join(f"{name}={value}" for name, value in self.cookies.items())
        with closing(HTTPConnection("127.0.0.1", port, timeout=60)) as connection:
            connection.request(method, path, body, {"Cookie": cookies, **(headers or {})})
            response = connection.getresponse()
            for line in response.headers.get_all("Set-Cookie", []):
                self.cookies.update({name: cookie.value for name, cookie in SimpleCookie(line).items()})
            return Response(response.status, dict(response.getheaders()), response.read())

    def submit(self, port: int, path: str, **fields: str) -> Response:
        headers = {"Content-Type": "application/x-www-form-urlencoded"}
        return self.request(port, "POST", path, urlencode(fields).encode(), headers)


@contextmanager
def inbox() -> Iterator[tuple[int, list[bytes]]]:
    """Runs a server, and yields its port and the growing list of the bodies that were posted to it."""
    bodies: list[bytes] = []

    class Handler(BaseHTTPRequestHandler):
        def do_POST(self) -> None:
            bodies.append(self.rfile.read(int(self.headers["Content-Length"])))
            self.send_response_only(204)
            self.end_headers()

    with ThreadingHTTPServer(("127.0.0.1", 0), Handler) as server:
        threading.Thread(target=server.serve_forever, args=(0.05,), daemon=True).start()
        try:
            yield server.server_port, bodies
        finally:
            server.shutdown()
