"""A container as a process. Its image is this machine's file system, with one executable as /usr/bin/raftnode."""

import http.client
import shlex
import ssl
import subprocess
import tempfile
import time
from contextlib import closing, suppress
from pathlib import Path

from .api import Object
from .inputs import Inputs, expand
from .network import resolver_file

# As in the Containerfile.
ENTRYPOINT = "/usr/bin/raftnode"
HOME = "/var/lib/raftnode"
USER = 65532
VARIABLES = {"PATH": "/usr/sbin:/usr/bin:/sbin:/bin", "HOME": "/", "AWS_EC2_METADATA_DISABLED": "true"}


def start_script(spec: Object, inputs: Inputs, executable: Path) -> str:
    """A script that builds the root directory, drops all privileges, and runs its arguments."""
    security = inputs.pod["spec"]["securityContext"] | spec.get("securityContext", {})
    volumes = inputs.volumes()
    lines = [
        "mkdir -p upper/etc work root",
        f"printf %s {shlex.quote(resolver_file(inputs.namespace))} >upper/etc/resolv.conf",
        "mount -t overlay -o lowerdir=/,upperdir=upper,workdir=work none root",
        f"mkdir -p root{HOME}; touch root{ENTRYPOINT}; mount --bind -r {executable} root{ENTRYPOINT}",
        "mount -t proc none root/proc; mount --rbind /dev root/dev; mount -t sysfs -r none root/sys",
    ]
    for mount in spec.get("volumeMounts", []):
        target = shlex.quote(f"root{mount['mountPath']}")
        access = "ro" if mount.get("readOnly") else "rw"
        lines.append(f"mkdir -p {target}; mount --bind -o {access} {volumes[mount['name']]} {target}")
    if security.get("readOnlyRootFilesystem"):
        lines.append("mount -o remount,bind,ro root")
    user = f"--reuid {security.get('runAsUser', USER)} --regid {security.get('runAsGroup', USER)}"
    limits = f"--groups {inputs.group} --no-new-privs --bounding-set -all"
    return "\n".join([*lines, f'exec unshare --root root --wd {HOME} setpriv {user} {limits} "$@"'])


class Probe:
    """An HTTP probe. One that the container lacks always passes."""

    def __init__(self, container: Object, kind: str, address: str) -> None:
        self.spec = container.get(f"{kind}Probe", {})
        self.ports = {port["name"]: port["containerPort"] for port in container.get("ports", [])}
        self.address = address
        self.has_passed = not self.spec
        self.failures = 0
        self.due = time.monotonic() + self.spec.get("initialDelaySeconds", 0)

    @property
    def has_failed(self) -> bool:
        return bool(self.spec) and self.failures >= self.spec["failureThreshold"]

    def run_if_due(self) -> None:
        if self.spec and time.monotonic() >= self.due:
            self.due = time.monotonic() + self.spec["periodSeconds"]
            self.failures = 0 if self.succeeds() else self.failures + 1
            self.has_passed |= self.failures == 0

    def succeeds(self) -> bool:
        get = self.spec["httpGet"]
        port = self.ports.get(get["port"], get["port"])
        seconds = self.spec["timeoutSeconds"]
        connection = http.client.HTTPConnection(self.address, port, timeout=seconds)
        if get["scheme"] == "HTTPS":
            # The kubelet doesn't verify certificates, and offers HTTP/2.
            context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
            context.check_hostname = False
            context.verify_mode = ssl.CERT_NONE
            context.set_alpn_protocols(["h2", "http/1.1"])
            connection = http.client.HTTPSConnection(self.address, port, timeout=seconds, context=context)
        with closing(connection), suppress(OSError, http.client.HTTPException):
            connection.request("GET", get["path"])
            return connection.getresponse().status < 400
        return False


class Container:
    """One run of a container, with its own mounts, in the network of its pod."""

    def __init__(self, spec: Object, inputs: Inputs, executable: Path, address: str, log: Path) -> None:
        variables = inputs.variables(spec)
        command = [expand(word, variables) for word in spec.get("command", [ENTRYPOINT]) + spec.get("args", [])]
        spaces = f"nsenter --net=/run/netns/{address} unshare --mount".split()
        with log.open("ab") as output:
            self.process = subprocess.Popen(
                [*spaces, "sh", "-ec", start_script(spec, inputs, executable), "sh", *command],
                cwd=tempfile.mkdtemp(dir=inputs.directory),
                env=VARIABLES | variables,
                stdin=subprocess.DEVNULL,
                stdout=output,
                stderr=output,
                start_new_session=True,
            )
        self.startup = Probe(spec, "startup", address)
        self.liveness = Probe(spec, "liveness", address)
        self.readiness = Probe(spec, "readiness", address)
        self.is_stopping = False
        self.kill_time = float("inf")

    @property
    def is_ready(self) -> bool:
        return self.startup.has_passed and self.readiness.has_passed and not self.readiness.has_failed

    def probe(self, grace_seconds: int) -> None:
        for probe in (self.liveness, self.readiness) if self.startup.has_passed else (self.startup,):
            probe.run_if_due()
            if probe.has_failed and probe is not self.readiness:
                self.stop(probe.spec.get("terminationGracePeriodSeconds", grace_seconds))

    def stop(self, grace_seconds: int) -> None:
        """Sends SIGTERM once. A later call sends SIGKILL if the shortest grace period has passed."""
        self.kill_time = min(self.kill_time, time.monotonic() + grace_seconds)
        if time.monotonic() >= self.kill_time:
            self.process.kill()
        elif not self.is_stopping:
            self.process.terminate()
        self.is_stopping = True
