"""Clients that write through the Service, and the checks that no write and no majority is lost meanwhile."""

import itertools
import ssl
import threading
from contextlib import suppress
from typing import Self

from harness.clients import RedisClient, Refused

from .namespace import Namespace, await_that, is_running

NUMBERS = itertools.count()


def connect(host: str, *login: str, is_plain: bool = False) -> RedisClient:
    """Doesn't verify the certificate, whose authority some tests replace. They verify it themselves."""
    client = RedisClient(5000, seconds=30, host=host)
    if not is_plain:
        context = ssl.create_default_context()
        context.check_hostname = False
        context.verify_mode = ssl.CERT_NONE
        client.input.close()
        client.socket = context.wrap_socket(client.socket)
        client.input = client.socket.makefile("rb")
    if login:
        client.insist("AUTH", *login)
    return client


class Writers:
    def __init__(self, namespace: Namespace) -> None:
        self.namespace = namespace
        self.login = ("admin", namespace.secret("raftnode-user-admin"))
        self.acknowledged: list[int] = []
        self.fewest_running = 3
        self.is_over = threading.Event()
        self.threads = [threading.Thread(target=task, daemon=True) for task in (self.write, self.write, self.watch)]

    def __enter__(self) -> Self:
        for thread in self.threads:
            thread.start()
        self.await_writes()
        return self

    def __exit__(self, failure: object, *_: object) -> None:
        try:
            if not failure:
                self.await_writes()
        finally:
            self.is_over.set()
        for thread in self.threads:
            thread.join()
        if not failure:
            assert self.fewest_running >= 2, "two of the first three pods were down together"
            self.check_pods()

    def write(self) -> None:
        service = f"raftnode.{self.namespace.name}.svc"
        while not self.is_over.wait(0.1):
            with suppress(OSError, Refused), connect(service, *self.login) as client:
                while not self.is_over.wait(0.1):
                    number = next(NUMBERS)
                    client.insist("RPUSH", "written", number)
                    self.acknowledged.append(number)

    def watch(self) -> None:
        with self.namespace.cache.changed:
            while not self.is_over.is_set():
                running = sum(is_running(pod) for ordinal, pod in self.namespace.pods().items() if ordinal < 3)
                self.fewest_running = min(self.fewest_running, running)
                self.namespace.cache.changed.wait(1)

    def await_writes(self, count: int = 10) -> None:
        goal = len(self.acknowledged) + count
        await_that("writes are acknowledged", lambda: len(self.acknowledged) >= goal)

    def check_pods(self) -> None:
        for ordinal in self.namespace.pods():
            self.check(self.namespace.host(ordinal), *self.login)

    def check(self, host: str, *login: str) -> None:
        with connect(host, *login) as client:
            stored = [int(item.text) for item in client.insist("LRANGE", "written", 0, -1).items]
        lost = set(self.acknowledged) - set(stored)
        assert not lost, f"{host} lacks the acknowledged writes {sorted(lost)}"
        assert len(set(stored)) == len(stored), f"{host} has applied a write twice"
        print(f"{host} has all {len(self.acknowledged)} acknowledged writes")
