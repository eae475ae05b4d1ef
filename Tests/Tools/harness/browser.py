"""A headless Chromium with one tab, driven through its debugging pipe. It reaches only loopback."""

import base64
import fcntl
import json
import os
import signal
import socket
import tempfile
from pathlib import Path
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

KEY_CODES = {"Enter": 13, "Escape": 27, "Tab": 9, "ArrowLeft": 37, "ArrowUp": 38, "ArrowRight": 39, "ArrowDown": 40}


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
        self.context: dict[str, str] = {}
        self.faults: list[object] = []

    def __enter__(self) -> Self:
        self.open_tab()
        return self

    def __exit__(self, *_: object) -> None:
        os.killpg(self.process, signal.SIGKILL)
        os.waitpid(self.process, 0)
        self.socket.close()
        self.folder.cleanup()

    def open_tab(self) -> None:
        """Replaces the tab with one that remembers no login."""
        self.session = {}
        if self.context:
            self.call("Target.disposeBrowserContext", **self.context)
        self.context = self.call("Target.createBrowserContext")
        tab = self.call("Target.createTarget", url="about:blank", **self.context)
        self.session = self.call("Target.attachToTarget", flatten=True, **tab)
        self.call("Runtime.enable")
        self.call("Log.enable")
        self.call("Emulation.setFocusEmulationEnabled", enabled=True)
        self.resize(1280, 800)

    def open(self, address: str, fragment: str = "", login: str = "") -> None:
        """Opens a node's console in a new tab. A login has the form `user:password`."""
        self.open_tab()
        if login:
            self.call("Page.navigate", url=f"http://{login}@{address}/login")
            self.await_text("body", "ok")
        self.call("Page.navigate", url=f"http://{address}/#{fragment}")
        self.await_text("#tabs", "e")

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
        result = self.call("Runtime.evaluate", expression=script, returnByValue=True, awaitPromise=True)
        return result.get("result", {}).get("value")

    def texts(self, selector: str) -> list[str]:
        return self.run(f"[...document.querySelectorAll({json.dumps(selector)})].map(each => each.textContent)") or []

    def await_text(self, selector: str, part: str) -> None:
        eventually(f"{selector} shows {part!r}", lambda: any(part in text for text in self.texts(selector)))

    def shows(self, selector: str) -> bool:
        return bool(self.run(f"document.querySelector({json.dumps(selector)})?.checkVisibility()"))

    def click(self, selector: str, text: str | None = None) -> None:
        """Clicks on the first such element, or the one with exactly this text, once nothing covers it."""
        script = f"""(() => {{
          const text = {json.dumps(text)}, all = [...document.querySelectorAll({json.dumps(selector)})];
          const element = all.find(each => text === null || each.textContent === text);
          element?.scrollIntoView({{block: "nearest"}});
          const box = element?.getBoundingClientRect();
          const point = box && {{x: box.x + box.width / 2, y: box.y + box.height / 2}};
          return point && element.contains(document.elementFromPoint(point.x, point.y)) ? point : null;
        }})()"""
        point = eventually(f"{selector} {text or ''} can be clicked", lambda: self.run(script))
        for kind in ("mousePressed", "mouseReleased"):
            self.call("Input.dispatchMouseEvent", type=kind, button="left", clickCount=1, **point)

    def press(self, *keys: str, control: bool = False) -> None:
        for key in keys:
            text = "" if control else key if len(key) == 1 else "\r" * (key == "Enter")
            details = {"key": key, "windowsVirtualKeyCode": KEY_CODES.get(key, 0), "modifiers": 2 * control}
            self.call("Input.dispatchKeyEvent", type="keyDown", text=text, **details)
            self.call("Input.dispatchKeyEvent", type="keyUp", **details)

    def type(self, selector: str, text: str) -> None:
        """Replaces the text of a field."""
        self.click(selector)
        self.run("document.activeElement.select()")
        self.call("Input.insertText", text=text)

    def save_screenshot(self, path: Path) -> None:
        path.write_bytes(base64.b64decode(self.call("Page.captureScreenshot")["data"]))

    def resize(self, width: int, height: int) -> None:
        self.call("Emulation.setDeviceMetricsOverride", width=width, height=height, deviceScaleFactor=1, mobile=False)
