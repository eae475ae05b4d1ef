"""Clients that send short commands in a process of their own, and what a request costs them and the nodes."""

import itertools
import multiprocessing
import time
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor
from dataclasses import dataclass
from pathlib import Path
from typing import Self

from .clients import RedisClient
from .cluster import Node
from .redis_server import RedisServer


@dataclass(frozen=True)
class Sample:
    """One command. Its start is a time of `time.monotonic`."""

    start: float
    seconds: float
    error: str


class Bystanders:
    """One client for each node, which writes and reads in turn until the `with` block ends."""

    def __init__(self, nodes: Sequence[Node], pause: float = 0.005) -> None:
        context = multiprocessing.get_context("fork")
        self.ports, self.pause = [node.port for node in nodes], pause
        self.is_over = context.Event()
        self.results, self.sender = context.Pipe(duplex=False)
        self.process = context.Process(target=self.run, daemon=True)
        self.samples: list[Sample] = []

    def __enter__(self) -> Self:
        self.process.start()
        self.sender.close()
        return self

    def __exit__(self, *_: object) -> None:
        self.is_over.set()
        self.samples = self.results.recv()
        self.process.join()

    def run(self) -> None:
        with ThreadPoolExecutor(len(self.ports)) as pool:
            self.sender.send([sample for samples in pool.map(self.ask, self.ports) for sample in samples])

    def ask(self, port: int) -> list[Sample]:
        samples: list[Sample] = []
        try:
            with RedisClient(port) as client:
                for command in itertools.cycle([("SET", "bystander", "1"), ("GET", "bystander")]):
                    start = time.monotonic()
                    reply = client.call(*command)
                    samples.append(Sample(start, time.monotonic() - start, reply.text.decode() * reply.is_error))
                    if self.is_over.wait(self.pause):
                        break
        except OSError as error:
            samples.append(Sample(time.monotonic(), 0, repr(error)))
        return samples

    @property
    def errors(self) -> list[str]:
        return [sample.error for sample in self.samples if sample.error]

    def percentile(self, share: float, periods: Sequence[tuple[float, float]] = ((0, float("inf")),)) -> float:
        """The seconds within which a share of the commands that started in some periods were answered."""
        times = sorted(s.seconds for s in self.samples if any(start <= s.start < end for start, end in periods))
        return times[min(len(times) - 1, int(share * len(times)))]


class MemoryPeaks:
    """How far the resident memory of each server has risen since this object was made. It needs Linux."""

    def __init__(self, nodes: Sequence[Node | RedisServer]) -> None:
        self.folders = [Path(f"/proc/{node.process.pid}") for node in nodes if node.process]
        for folder in self.folders:
            (folder / "clear_refs").write_text("5")
        self.before = self.read()

    def read(self) -> list[int]:
        return [int((folder / "status").read_text().split("VmHWM:")[1].split()[0]) << 10 for folder in self.folders]

    def growth(self) -> list[int]:
        return [peak - before for peak, before in zip(self.read(), self.before, strict=True)]
