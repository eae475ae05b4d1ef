"""The servers, folder and processes of one run of a scene."""

import os
import pwd
import signal
import subprocess
import sys
import tempfile
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path
from typing import NamedTuple, Self, TypeVar

from harness.clients import RedisClient
from harness.cluster import NeverHappened, eventually

from .web import request

Value = TypeVar("Value")


class Observation(NamedTuple):
    """A result that a user of the program sees. Without `expected`, a scene that fails on both servers would pass."""

    title: str
    found: object
    expected: object


def settled(title: str, look: Callable[[], object], expected: object) -> Observation:
    """Observes a result that the program reaches in the background."""
    with suppress(NeverHappened):
        eventually(title, lambda: look() == expected, 30)
    return Observation(title, look(), expected)


class Stage:
    """A scene's surroundings. Leaving the `with` block ends the programs, and prints their logs after an error."""

    def __init__(self, ports: Sequence[int], kill_leader: Callable[[], None]) -> None:
        """`ports` are those of the two followers, or that of Redis twice."""
        self.ports = ports
        self.kill_leader = kill_leader
        self.temporary = tempfile.TemporaryDirectory(prefix="system-")
        self.folder = Path(self.temporary.name)
        self.processes: list[subprocess.Popen[bytes]] = []
        # Files that the programs create outside of the folder.
        self.leftovers: list[Path] = []

    def __enter__(self) -> Self:
        return self

    def __exit__(self, kind: type[BaseException] | None, *_: object) -> None:
        for process in self.processes:
            if process.poll() is None:
                os.killpg(process.pid, signal.SIGKILL)
                process.wait()
        if kind and issubclass(kind, Exception):
            for log in sorted(self.folder.glob("*.log")):
                if lines := log.read_text(errors="replace").splitlines():
                    print(f"--- {log.name}", *lines[-15:], sep="\n", file=sys.stderr)
        for path in self.leftovers:
            path.unlink(missing_ok=True)
        self.temporary.cleanup()

    def start(self, executable: Path, *arguments: str, unprivileged: bool = False) -> None:
        """Starts a program without the caller's variables, which could name proxies, collectors or credentials.

        If the caller is root, an `unprivileged` program runs as nobody, who then owns the folder.
        """
        user = pwd.getpwnam("nobody") if unprivileged and os.geteuid() == 0 else None
        if user:
            for path in (self.folder, *self.folder.iterdir()):
                os.chown(path, user.pw_uid, user.pw_gid)
        folder = str(self.folder)
        with (self.folder / f"{len(self.processes)}-{executable.name}.log").open("wb") as log:
            process = subprocess.Popen(
                [executable, *arguments],
                cwd=folder,
                env={"PATH": os.environ["PATH"], "HOME": folder, "TMPDIR": folder, "AWS_EC2_METADATA_DISABLED": "true"},
                stdin=subprocess.DEVNULL,
                stdout=log,
                stderr=log,
                process_group=0,
                user=user.pw_uid if user else None,
                group=user.pw_gid if user else None,
                extra_groups=[] if user else None,
            )
        self.processes.append(process)

    def await_page(self, port: int, path: str) -> None:
        def is_served() -> bool:
            for process in self.processes:
                if process.poll() is not None:
                    raise NeverHappened(f"{process.args!r} has ended with status {process.returncode}")
            return request(port, "GET", path).status == 200

        eventually(f"{path} is served", is_served)

    def through_failover(self, work: Callable[[int], Value], count: int, threads: int = 4) -> list[Value]:
        """Calls `work` with each number below `count`. Halfway, the leader dies while the other threads work."""

        def step(number: int) -> Value:
            if number == count // 2:
                self.kill_leader()
            return work(number)

        with ThreadPoolExecutor(threads) as pool:
            return list(pool.map(step, range(count)))

    def count_keys(self, pattern: str, database: int = 0) -> int:
        """Returns the number of matching keys, which shows that a program doesn't keep its state elsewhere."""
        with RedisClient(self.ports[1]) as client:
            client.insist("SELECT", database)
            return len(client.insist("KEYS", pattern).items)


Scene = Callable[[Stage], Iterator[Observation]]
