"""A headless Chromium with one tab, driven through its debugging pipe. It reaches only loopback."""

import fcntl
import json
import os
import signal
import socket
import tempfile
from typing import Any, Self

from .cluster import NeverHappened, eventually

OPTIONS = (
    "--headless",
    "--no-sandbox",
    "--disable-gpu",
    "--disable-dev-shm-usage",
    "--disable-background-networking",
    "--disable-component-update",
    "--no-proxy-server",
    "--host-resolver-rules=MAP * ~NOTFOUND, EXCLUDE 127.0.0.1",
    "--remote-debugging-pipe",
)


class Browser:
    """`faults` collects the page's exceptions, and its violations of the content security policy."""

    def __init__(self) -> None:
        self.folder = tempfile.TemporaryDirectory(prefix="raftnode-browser-", ignore_cleanup_errors=True)
        self.socket, other = socket.socketpair()
        self.socket.settimeout(120)
        # Chromium reads from descriptor 3, and writes to 4.
        end = fcntl.fcntl(other, fcntl.F_DUPFD_CLOEXEC, 5)
        self.process = os.posix_spawnp(
            "chromium",
            ["chromium", *OPTIONS, f"--user-data-dir={self.folder.name}", "about:blank"],
            os.environ,
            file_actions=[
                (os.POSIX_SPAWN_OPEN, 2, os.devnull, os.O_WRONLY, 0),
                (os.POSIX_SPAWN_DUP2, end, 3),
                (os.POSIX_SPAWN_DUP2, end, 4),
            ],
            setpgroup=0,
        )
        os.close(end)
        other.close()
        self.unread = b""
        self.session: dict[str, str] = {}
        self.faults: list[object] = []

    def __enter__(self) -> Self:
        tab = self.call("Target.createTarget", url="about:blank")
        self.session = self.call("Target.attachToTarget", flatten=True, **tab)
        self.call("Runtime.enable")
        self.call("Log.enable")
        return self

    def __exit__(self, *_: object) -> None:
        os.killpg(self.process, signal.SIGKILL)
        os.waitpid(self.process, 0)
        self.socket.close()
        self.folder.cleanup()

    def call(self, method: str, **parameters: object) -> Any:
        """Returns the result of a method of the DevTools protocol, which is empty if it has failed."""
        request = {"id": 1, "method": method, "params": parameters, **self.session}
        self.socket.sendall(json.dumps(request).encode() + b"\0")
        while "id" not in (message := self.read()):
            source = message.get("params", {}).get("entry", {}).get("source")
            if message["method"] == "Runtime.exceptionThrown" or source == "security":
                self.faults.append(message["params"])
        return message.get("result", {})

    def read(self) -> Any:
        while b"\0" not in self.unread:
            if not (more := self.socket.recv(1 << 20)):
                raise NeverHappened("the browser has ended")
            self.unread += more
        message, _, self.unread = self.unread.partition(b"\0")
        return json.loads(message)

    def run(self, script: str) -> Any:
        return self.call("Runtime.evaluate", expression=script, returnByValue=True).get("result", {}).get("value")

    def texts(self, selector: str) -> list[str]:
        return self.run(f"[...document.querySelectorAll({json.dumps(selector)})].map(each => each.textContent)") or []

    def await_text(self, selector: str, part: str) -> None:
        eventually(f"{selector} shows {part!r}", lambda: any(part in text for text in self.texts(selector)))

    def click(self, selector: str, place: int = 0) -> None:
        self.run(f"document.querySelectorAll({json.dumps(selector)})[{place}].click()")

    def resize(self, width: int, height: int) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
