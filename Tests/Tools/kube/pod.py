"""The life of a pod with one container: scheduling, restarts, status and deletion."""

import time
from contextlib import suppress
from pathlib import Path

from .api import CLAIMS, HOST, STATE, Cache, Object, Rejected, identity, path_of, request
from .container import Container
from .inputs import Inputs, Waiting
from .network import pod_network

MACHINE = "machine"
# A real kubelet takes about a minute to update mounted files, and waits up to five between restarts.
REFRESH_SECONDS = 10
RESTART_SECONDS = 5


def log_of(pod: Object, logs: Path) -> Path:
    created = pod["metadata"]["creationTimestamp"][11:19].replace(":", "")
    return logs / "_".join([*identity(pod), created, f"{pod['metadata']['uid'][:4]}.log"])


class Pod:
    def __init__(self, pod: Object, cache: Cache, images: dict[str, Path], logs: Path) -> None:
        self.pod = pod
        self.cache = cache
        self.images = images
        self.log = log_of(pod, logs)
        self.path = path_of("pods", pod)
        self.uid = pod["metadata"]["uid"]
        self.spec = pod["spec"]["containers"][0]
        self.inputs = Inputs(pod, cache, STATE / "pods" / self.uid)
        self.address = ""
        self.runs = 0
        self.reported: Object = {}

    def grace_seconds(self) -> int | None:
        """The grace period, once the pod is deleted."""
        pod = self.cache.get("pods", *identity(self.pod))
        return pod["metadata"].get("deletionGracePeriodSeconds") if pod and pod["metadata"]["uid"] == self.uid else 0

    def is_deleted(self) -> bool:
        return self.grace_seconds() is not None

    def claims(self) -> list[Object | None]:
        sources = filter(None, (volume.get("persistentVolumeClaim") for volume in self.pod["spec"].get("volumes", [])))
        return [self.cache.get(CLAIMS, self.inputs.namespace, source["claimName"]) for source in sources]

    def is_schedulable(self) -> bool:
        if any(not claim or "deletionTimestamp" in claim["metadata"] for claim in self.claims()):
            return False
        return any(not machine["spec"].get("unschedulable") for machine in self.cache.all("nodes"))

    def change(self, method: str, path: str, body: Object) -> None:
        try:
            request(method, path, body)
        except Rejected:
            # The cache learns of a deletion after the API server.
            if not self.cache.wait(self.is_deleted, 60):
                raise

    def run(self) -> None:
        self.cache.wait(lambda: self.is_deleted() or self.is_schedulable())
        metadata = {"name": identity(self.pod)[1], "uid": self.uid}
        self.change("POST", f"{self.path}/binding", {"metadata": metadata, "target": {"name": MACHINE}})
        for claim in filter(None, self.claims()):
            self.change("PATCH", f"{path_of(CLAIMS, claim)}/status", {"status": {"phase": "Bound"}})
        self.inputs.directory.mkdir(parents=True)
        with pod_network() as self.address:
            self.pod["status"]["podIP"] = self.address
            while not self.is_deleted():
                try:
                    self.run_container()
                    self.cache.wait(self.is_deleted)
                except Waiting as waiting:
                    state = {"waiting": {"reason": waiting.args[0], "message": waiting.args[1]}}
                    self.report("Running" if self.runs else "Pending", state)
                    self.cache.wait(self.is_deleted, RESTART_SECONDS)
        self.change("DELETE", self.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": self.uid}})

    def run_container(self) -> None:
        """Returns once the container has exited for good."""
        if len(self.pod["spec"]["containers"]) > 1 or "initContainers" in self.pod["spec"] or "lifecycle" in self.spec:
            raise Waiting("CreateContainerError", "the stand-in kubelet runs one container, without hooks")
        executable = self.images.get(self.spec["image"].rpartition("/")[2])
        if not executable:
            raise Waiting("ErrImagePull", f"the stand-in kubelet has only {', '.join(self.images)}")
        container = Container(self.spec, self.inputs, executable, self.address, self.log)
        self.runs += 1
        refreshed = time.monotonic()
        while (status := container.process.poll()) is None:
            self.report("Running", {"running": {}}, container.is_ready)
            container.probe(self.pod["spec"]["terminationGracePeriodSeconds"])
            # As with a real kubelet, the mounted files of a terminating pod no longer change.
            if (seconds := self.grace_seconds()) is not None:
                container.stop(seconds)
            elif time.monotonic() > refreshed + REFRESH_SECONDS:
                refreshed = time.monotonic()
                with suppress(Waiting):
                    self.inputs.volumes()
            time.sleep(0.2)
        restarts = {"Always": True, "OnFailure": status != 0, "Never": False}[self.pod["spec"]["restartPolicy"]]
        if restarts and not self.is_deleted():
            raise Waiting("CrashLoopBackOff", f"the container exited with status {status}")
        phase, reason = ("Failed", "Error") if status else ("Succeeded", "Completed")
        self.report(phase, {"terminated": {"exitCode": status, "reason": reason}})

    def report(self, phase: str, state: Object, is_ready: bool = False) -> None:
        container = {
            "name": self.spec["name"],
            "image": self.spec["image"],
            "ready": is_ready,
            "restartCount": max(self.runs - 1, 0),
            "state": state,
        }
        status = {"phase": phase, "hostIP": HOST, "podIP": self.address, "containerStatuses": [container]}
        if status != self.reported:
            self.reported = status
            now = time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime())
            ready = {"type": "Ready", "status": str(is_ready), "lastTransitionTime": now}
            patch = {"metadata": {"uid": self.uid}, "status": status | {"conditions": [ready]}}
            self.change("PATCH", f"{self.path}/status", patch)
