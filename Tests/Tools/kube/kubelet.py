"""Stands in for the scheduler, and for the kubelet of the only machine."""

import ssl
import threading
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import parse_qs, urlsplit

from .api import CERTIFICATE, CLAIMS, HOST, PRIVATE_KEY, Cache, request
from .network import serve_names
from .pod import MACHINE, Pod, log_of

PORT = 10250


def serve_logs(cache: Cache, logs: Path) -> None:
    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            url = urlsplit(self.path)
            route, namespace, name = url.path.split("/")[1:4]
            pod = cache.get("pods", namespace, name)
            if route != "containerLogs":
                self.reply(400, b"the stand-in kubelet serves only 'kubectl logs'")
            elif pod and log_of(pod, logs).exists():
                count = int(parse_qs(url.query).get("tailLines", ["0"])[0])
                self.reply(200, b"".join(log_of(pod, logs).read_bytes().splitlines(keepends=True)[-count:]))
            else:
                self.reply(400, b"the container is waiting to start")

        do_POST = do_GET

        def reply(self, status: int, body: bytes) -> None:
            self.send_response_only(status)
            self.send_header("Content-Length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(CERTIFICATE, PRIVATE_KEY)
    server = ThreadingHTTPServer((HOST, PORT), Handler)
    server.socket = context.wrap_socket(server.socket, server_side=True)
    server.serve_forever()


def run_pods(cache: Cache, images: dict[str, Path], logs: Path) -> None:
    known: set[str] = set()
    while True:
        for pod in cache.wait(lambda: [new for new in cache.all("pods") if new["metadata"]["uid"] not in known]):
            known.add(pod["metadata"]["uid"])
            threading.Thread(target=Pod(pod, cache, images, logs).run, daemon=True).start()


def start(images: dict[str, Path], logs: Path) -> None:
    status = {
        "addresses": [{"type": "InternalIP", "address": HOST}],
        "daemonEndpoints": {"kubeletEndpoint": {"Port": PORT}},
        "conditions": [{"type": "Ready", "status": "True"}],
    }
    request("POST", "/api/v1/nodes", {"metadata": {"name": MACHINE}, "status": status})
    cache = Cache("pods", "nodes", "secrets", "configmaps", CLAIMS, "endpointslices")
    threading.Thread(target=serve_names, args=(cache,), daemon=True).start()
    threading.Thread(target=serve_logs, args=(cache, logs), daemon=True).start()
    threading.Thread(target=run_pods, args=(cache, images, logs), daemon=True).start()
