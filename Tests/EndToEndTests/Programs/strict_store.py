"""Servers on loopback for `store_rules.py`: an object store with the rules that moto doesn't enforce, and a proxy."""

import base64
import hashlib
import select
import socket
import ssl
import threading
from collections.abc import Mapping
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from typing import Any
from urllib.parse import parse_qs, urlsplit

KEYS = "<AccessKeyId>ROLE</AccessKeyId><SecretAccessKey>s</SecretAccessKey>"
ROLE = "<R><{0}Result><Credentials>" + KEYS + "</Credentials></{0}Result></R>"


class Server(ThreadingHTTPServer):
    """The bucket `vault`, which has Object Lock, and whose users may neither overwrite nor list uploads. It is also
    STS, and a proxy that tunnels to `target`, whatever it is asked for."""

    def __init__(self, certificate: str | None = None) -> None:
        super().__init__(("127.0.0.1", 0), Handler)
        if certificate:
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
            context.load_cert_chain(certificate)
            self.socket = context.wrap_socket(self.socket, server_side=True)
        self.url = f"{'https' if certificate else 'http'}://127.0.0.1:{self.server_port}"
        self.objects: dict[str, bytes] = {}
        # The objects in an archive storage class.
        self.cold: set[str] = set()
        self.requests: list[tuple[str, dict[str, str]]] = []
        self.target = 0
        # The number of bytes after which each download breaks, and what happens then.
        self.cut: int | None = None
        self.ignores_ranges = False
        self.replaces_object = False
        self.refuses = False
        threading.Thread(target=self.serve_forever, args=(0.01,), daemon=True).start()

    def handle_error(self, request: Any, client_address: Any) -> None:
        """Clients hang up when they don't trust the certificate."""


class Handler(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True
    server: Server

    def log_message(self, format: str, *arguments: Any) -> None:
        """Logs nothing."""

    def answer(self, status: int, body: bytes = b"", fields: Mapping[str, str] = {}, sent: int | None = None) -> None:
        self.send_response_only(status)
        for name, value in {"Content-Length": str(len(body)), **fields}.items():
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body[:sent])
        self.close_connection = sent is not None

    def refuse(self, status: int, code: str) -> None:
        self.answer(status, f"<Error><Code>{code}</Code></Error>".encode())

    def serve(self) -> None:
        store = self.server
        store.requests.append((f"{self.command} {self.path}", {k.lower(): v for k, v in self.headers.items()}))
        body = self.rfile.read(int(self.headers.get("Content-Length", 0)))
        url = urlsplit(self.path)
        key = url.path.removeprefix("/vault").lstrip("/")
        if self.command == "CONNECT":
            self.tunnel()
        elif self.command == "POST":
            self.answer(200, ROLE.format(parse_qs(body.decode())["Action"][0]).encode())
        elif store.refuses or "uploads" in url.query:
            self.refuse(403, "AccessDenied")
        elif self.command == "PUT":
            if self.headers["Content-MD5"] != base64.b64encode(hashlib.md5(body).digest()).decode():
                return self.refuse(400, "InvalidRequest")
            if key in store.objects:
                return self.refuse(403, "AccessDenied")
            store.objects[key] = body
            self.answer(200)
        elif self.command == "DELETE":
            store.objects.pop(key, None)
            self.answer(204)
        elif not key:
            keys = "".join(f"<Contents><Key>{name}</Key></Contents>" for name in list(store.objects))
            self.answer(200, f"<ListBucketResult>{keys}</ListBucketResult>".encode())
        elif key in store.cold and self.command == "GET":
            self.refuse(403, "InvalidObjectState")
        elif key in store.objects:
            self.download(key)
        else:
            self.refuse(404, "NoSuchKey")

    def download(self, key: str) -> None:
        store = self.server
        content = store.objects[key]
        tag = f'"{len(store.requests) if store.replaces_object else 0}"'
        start = int(self.headers.get("Range", "bytes=0-")[6:-1])
        if not start or store.ignores_ranges:
            return self.answer(200, content, {"ETag": tag}, store.cut and store.cut + start)
        span = f"bytes {start}-{len(content) - 1}/{len(content)}"
        self.answer(206, content[start:], {"ETag": tag, "Content-Range": span}, store.cut)

    def tunnel(self) -> None:
        if "Proxy-Authorization" not in self.headers:
            return self.answer(407)
        self.answer(200, sent=0)
        with socket.create_connection(("127.0.0.1", self.server.target)) as other:
            while True:
                for source in select.select([self.connection, other], [], [])[0]:
                    if not (data := source.recv(1 << 16)):
                        return
                    (self.connection if source is other else other).sendall(data)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = do_CONNECT = serve
