"""An object store at PORT with the bucket "default", behind a proxy that simulates bad networks and servers.

    object_store.py moto|pys3local PORT [FAULT:TEXT ...]

Prints "ready" and a user's credentials, and then a line for each request. GET /objects lists the objects in the bucket,
with a name and a length on each line. Each FAULT applies once, to the first request whose line contains TEXT. To repeat
a fault, name it several times. The faults are:

    cut       closes the connection in the middle of the request
    503       answers SlowDown
    error     answers 200, and an error
    lose      passes the request on, and closes the connection instead of answering
    slow      waits for a second before it passes the request on; it strikes every time

With moto, it also issues credentials for a role, as described in `role_keys.py`.
"""

import ctypes
import http.client
import json
import os
import signal
import subprocess
import sys
import tempfile
import threading
import time
import urllib.request
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import role_keys

ERROR = b'<?xml version="1.0"?>\n<Error><Code>%s</Code><Message>The proxy says so.</Message></Error>'
faults = [argument.split(":", 1) for argument in sys.argv[3:]]
lock = threading.Lock()


def check_signatures(port, unchecked=0):
    """Makes moto check all signatures after a number of requests."""
    request = urllib.request.Request(
        f"http://127.0.0.1:{port}/moto-api/reset-auth", data=b"%d" % unchecked, headers={"Content-Type": "text/plain"})
    urllib.request.urlopen(request).read()


def start_moto():
    """Starts moto, and makes it check signatures, which it does once a user exists."""
    import boto3
    from moto.server import ThreadedMotoServer

    server = ThreadedMotoServer(ip_address="127.0.0.1", port=0, verbose=False)
    server.start()
    host, port = server.get_host_and_port()
    options = {
        "endpoint_url": f"http://{host}:{port}", "region_name": "us-east-1",
        "aws_access_key_id": "any", "aws_secret_access_key": "any",
    }
    boto3.client("s3", **options).create_bucket(Bucket="default")
    iam = boto3.client("iam", **options)
    iam.create_user(UserName="backup")
    policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": "s3:*", "Resource": "*"}]}
    iam.put_user_policy(UserName="backup", PolicyName="all", PolicyDocument=json.dumps(policy))
    iam.create_role(RoleName="backup", AssumeRolePolicyDocument=json.dumps(policy | {"Statement": []}))
    iam.put_role_policy(RoleName="backup", PolicyName="all", PolicyDocument=json.dumps(policy))
    keys = iam.create_access_key(UserName="backup")["AccessKey"]
    check_signatures(port)
    return port, keys["AccessKeyId"], keys["SecretAccessKey"]


def start_pys3local():
    """Starts pys3local, which exits with this process."""
    import socket

    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        port = probe.getsockname()[1]
    program = os.path.join(os.path.dirname(sys.executable), "pys3local")
    folder = tempfile.mkdtemp(dir=os.getcwd())
    arguments = ["--access-key-id", "local", "--secret-access-key", "secret"]
    # PR_SET_PDEATHSIG: Linux kills the server when this process is gone, however it exited.
    subprocess.Popen(
        [program, "serve", "--path", folder, "--listen", f"127.0.0.1:{port}"] + arguments,
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, env=dict(os.environ, HOME=folder),
        preexec_fn=lambda: ctypes.CDLL(None).prctl(1, signal.SIGKILL))
    while True:
        try:
            with socket.create_connection(("127.0.0.1", port)):
                return port, "local", "secret"
        except ConnectionRefusedError:
            time.sleep(0.05)


class Proxy(BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def log_message(self, *arguments):
        pass

    def fault(self, line):
        with lock:
            for position, (kind, text) in enumerate(faults):
                if text in line:
                    if kind != "slow":
                        del faults[position]
                    return kind
        return None

    def answer(self, status, headers, body):
        self.send_response_only(status)
        for name, value in headers:
            self.send_header(name, value)
        self.end_headers()
        if self.command != "HEAD":
            self.wfile.write(body)

    def reply(self, status, text):
        self.answer(status, [("Content-Length", str(len(text)))], text)

    def list_objects(self):
        import boto3

        store = boto3.client(
            "s3", endpoint_url=f"http://127.0.0.1:{backend}", region_name="us-east-1", aws_access_key_id=access_key,
            aws_secret_access_key=secret_key)
        objects = store.list_objects_v2(Bucket="default").get("Contents", [])
        text = "".join(f"{found['Key']} {found['Size']}\n" for found in objects).encode()
        self.reply(200, text)

    def serve(self):
        if self.path == "/objects":
            return self.list_objects()
        length = int(self.headers.get("Content-Length") or 0)
        kind = self.fault(f"{self.command} {self.path} ")
        print(f"{self.command} {self.path} {kind or ''}\n", end="", flush=True)
        if kind == "cut":
            self.rfile.read(length // 2)
            self.close_connection = True
            return
        body = self.rfile.read(length)
        if kind == "slow":
            time.sleep(1)
        if kind in ("503", "error"):
            text = ERROR % (b"SlowDown" if kind == "503" else b"InternalError")
            return self.reply(503 if kind == "503" else 200, text)
        service = role_keys.answer(self.command, self.path, self.headers)
        if service:
            return self.reply(*service)
        is_sts = self.path == "/"
        if not is_sts and role_keys.is_outdated(self.headers):
            return self.reply(400, ERROR % b"ExpiredToken")
        if is_sts:
            # Only a token identifies the client, and moto fails if it looks for a signature.
            check_signatures(backend, unchecked=1)
        server = http.client.HTTPConnection("127.0.0.1", backend)
        server.putrequest(self.command, self.path, skip_host=True, skip_accept_encoding=True)
        for name, value in self.headers.items():
            server.putheader(name, value)
        server.endheaders(body)
        answer = server.getresponse()
        content = answer.read()
        if is_sts:
            content = role_keys.shorten(content)
        if kind == "lose":
            self.close_connection = True
            return
        headers = [
            (name, value) for name, value in answer.getheaders()
            if name.lower() not in ("transfer-encoding", "connection", "content-length")
        ]
        size = answer.getheader("Content-Length") if self.command == "HEAD" else str(len(content))
        self.answer(answer.status, headers + [("Content-Length", size or "0")], content)

    do_GET = do_HEAD = do_PUT = do_POST = do_DELETE = serve


backend, access_key, secret_key = start_moto() if sys.argv[1] == "moto" else start_pys3local()
front = ThreadingHTTPServer(("127.0.0.1", int(sys.argv[2])), Proxy)
print(" ".join(["ready", access_key, secret_key]) + "\n", end="", flush=True)
front.serve_forever()
