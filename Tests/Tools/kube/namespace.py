"""An operator's shell in one namespace of the test cluster."""

import base64
import json
import os
import re
import shlex
import subprocess
import time
from collections.abc import Callable
from contextlib import suppress
from pathlib import Path

from harness.releases import COMMITS, ROOT

from .api import Cache, Object, identity
from .container import USER
from .control_plane import CONFIGURATION

SECONDS_MAX = 600


def await_that(what: str, condition: Callable[[], object]) -> None:
    """For conditions that no watch reports. Each try may start a process, so they are a second apart."""
    deadline = time.monotonic() + SECONDS_MAX
    while not condition():
        assert time.monotonic() < deadline, f"it never happened that {what}"
        time.sleep(1)


def container_of(pod: Object) -> Object:
    status: Object = pod["status"].get("containerStatuses", [{"ready": False, "state": {}}])[0]
    return status


def is_running(pod: Object) -> bool:
    return "running" in container_of(pod)["state"]


def is_terminating(pod: Object) -> bool:
    return "deletionTimestamp" in pod["metadata"]


def is_ready(pod: Object) -> bool:
    return container_of(pod)["ready"] and not is_terminating(pod)


class Namespace:
    def __init__(self, name: str, directory: Path, cache: Cache) -> None:
        self.name = name
        self.directory = directory
        self.cache = cache
        configuration = json.loads(CONFIGURATION.read_text())
        configuration["contexts"][0]["context"]["namespace"] = name
        (directory / "config").touch(0o600)
        (directory / "config").write_text(json.dumps(configuration))
        self.use_chart()
        self.run(f"kubectl create namespace {name}")

    def use_chart(self, release: str | None = None) -> None:
        """Makes `Packaging/chart` the chart of a release, or the present one."""
        root = ROOT
        if release:
            root = self.directory / release
            archive = f"git -C '{ROOT}' archive {COMMITS[release]} Packaging Docs/operating"
            self.run(f"mkdir -p {release}; {archive} | tar -x -C {release}")
        (self.directory / "Packaging").unlink(missing_ok=True)
        (self.directory / "Packaging").symlink_to(root / "Packaging")

    def attempt(self, script: str) -> tuple[int, str]:
        done = subprocess.run(
            ["timeout", str(SECONDS_MAX), "bash", "-e", "-o", "pipefail", "-c", script],
            cwd=self.directory,
            env=os.environ | {"KUBECONFIG": str(self.directory / "config")},
            stdout=subprocess.PIPE,
            stderr=subprocess.STDOUT,
            text=True,
        )
        print(f"{time.strftime('%X')} $ {script}\n{done.stdout}", flush=True)
        return done.returncode, done.stdout

    def run(self, script: str) -> str:
        status, output = self.attempt(script)
        assert status == 0, f"{script}\nexited with status {status}:\n{output}"
        return output

    def refusal(self, script: str) -> str:
        status, output = self.attempt(script)
        assert status == 1, f"{script}\nexited with status {status}:\n{output}"
        return output

    def follow(self, heading: str, *steps: int, page: str = "kubernetes.md") -> str:
        """Runs the given steps of a procedure in the manual, or all."""
        section = (ROOT / "Docs/operating" / page).read_text().split(f"\n## {heading}\n")[1]
        scripts = re.split(r"^# \d\..*\n", section.split("```")[1], flags=re.MULTILINE)
        return "".join(self.run(self.without_exec(scripts[step])) for step in steps or range(1, len(scripts)))

    def without_exec(self, script: str) -> str:
        """The stand-in kubelet lacks `kubectl exec`, so this enters the container, with its user and its variables."""

        def entry(match: re.Match[str]) -> str:
            marks = {f"POD={match[1]}", f"NAMESPACE={self.name}"}
            for path in Path("/proc").glob("[0-9]*/environ"):
                with suppress(OSError):
                    if marks <= set(variables := path.read_text().split("\0")[:-1]):
                        spaces = f"--target {path.parent.name} --mount --net --root --wd"
                        user = f"--setuid {USER} --setgid {USER}"
                        return f"nsenter {spaces} {user} env -i {shlex.join(variables)} "
            raise AssertionError(f"the pod {match[1]} has no process")

        return re.sub(r"kubectl exec (\S+) -- ", entry, script)

    def secret(self, name: str, item: str = "password") -> str:
        secret = self.cache.wait(lambda: self.cache.get("secrets", self.name, name), SECONDS_MAX)
        assert secret, f"there is no Secret {name}"
        return base64.b64decode(secret["data"][item]).decode()

    def pods(self) -> dict[int, Object]:
        """The pods of the release raftnode, by ordinal."""
        own = {identity(pod)[1]: pod for pod in self.cache.all("pods") if identity(pod)[0] == self.name}
        return {int(name[-1]): pod for name, pod in own.items() if re.fullmatch(r"raftnode-\d", name)}

    def uids(self) -> set[str]:
        return {pod["metadata"]["uid"] for pod in self.pods().values()}

    def await_pod(self, ordinal: int, condition: Callable[[Object], object]) -> None:
        holds = self.cache.wait(lambda: ordinal in self.pods() and condition(self.pods()[ordinal]), SECONDS_MAX)
        assert holds, self.run("kubectl get pods")

    def await_count(self, count: int) -> None:
        assert self.cache.wait(lambda: len(self.pods()) == count, SECONDS_MAX), self.run("kubectl get pods")

    def host(self, ordinal: int) -> str:
        return f"raftnode-{ordinal}.raftnode-peers.{self.name}.svc"

    def raftnode(self, words: str, ordinal: int = 0) -> str:
        """Runs a command of the key's holder from outside the pods."""
        (self.directory / "own.key").touch(0o600)
        (self.directory / "own.key").write_text(self.secret("raftnode-key", "cluster.key"))
        return self.attempt(f"raftnode {words} --ip {self.host(ordinal)}:5000 --key own.key")[1]

    def await_health(self, voters: int = 3) -> None:
        self.await_count(voters)
        for ordinal in range(voters):
            self.await_pod(ordinal, is_ready)
        await_that("status finds no problem", lambda: "No problems found" in self.raftnode("status"))
        roles = re.findall(r"^raftnode-\S+ +\S+ +(\S+)", self.raftnode("member list"), re.MULTILINE)
        assert roles == ["voter"] * voters, roles
