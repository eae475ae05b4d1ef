"""The variables and volumes of a pod."""

import base64
import json
import os
import re
import tempfile
from pathlib import Path

from .api import CLAIMS, HOST, PORT, STATE, Cache, Object, identity, request


class Waiting(Exception):
    """A container can't start yet. The arguments are Kubernetes's reason, and a message."""


def expand(text: str, variables: dict[str, str]) -> str:
    """Replaces `$(NAME)` and `$$`, as the kubelet does."""
    return re.sub(r"\$\$|\$\((\w+)\)", lambda match: variables.get(match[1], match[0]) if match[1] else "$", text)


class Inputs:
    def __init__(self, pod: Object, cache: Cache, directory: Path) -> None:
        self.pod = pod
        self.cache = cache
        self.directory = directory
        self.namespace = identity(pod)[0]
        self.group = pod["spec"]["securityContext"].get("fsGroup", 0)
        self.written: dict[Path, dict[str, bytes]] = {}

    def field(self, reference: Object) -> str:
        path, _, key = reference["fieldPath"].removesuffix("']").partition("['")
        section, name = path.split(".")
        return str(self.pod[section][name].get(key, "") if key else self.pod[section][name])

    def data(self, kind: str, source: Object) -> dict[str, bytes]:
        """The selected items of a source of files."""
        if kind == "downwardAPI":
            return {entry["path"]: self.field(entry["fieldRef"]).encode() for entry in source["items"]}
        if kind == "serviceAccountToken":
            account = f"/api/v1/namespaces/{self.namespace}/serviceaccounts/{self.pod['spec']['serviceAccountName']}"
            reply = json.loads(request("POST", f"{account}/token", {"spec": {}}))
            return {source["path"]: reply["status"]["token"].encode()}
        if kind not in ("secret", "configMap"):
            raise Waiting("ContainerCreating", f"the stand-in kubelet has no {kind} volumes")
        name = source.get("secretName") or source["name"]
        item = self.cache.get(f"{kind.lower()}s", self.namespace, name)
        stored = (item or {}).get("data", {})
        paths = {entry["path"]: entry["key"] for entry in source.get("items", [])} or {key: key for key in stored}
        missing = sorted(set(paths.values()) - set(stored))
        if (not item or missing) and not source.get("optional"):
            raise Waiting(
                "CreateContainerConfigError", f"{kind} {name} " + (f"lacks {missing}" if item else "not found")
            )
        texts = {path: stored[key] for path, key in paths.items() if key in stored}
        return {path: base64.b64decode(text) if kind == "secret" else text.encode() for path, text in texts.items()}

    def variables(self, container: Object) -> dict[str, str]:
        variables = {"KUBERNETES_SERVICE_HOST": HOST, "KUBERNETES_SERVICE_PORT": str(PORT)}
        for entry in container.get("envFrom", []):
            ((kind, source),) = entry.items()
            variables |= {key: value.decode() for key, value in self.data(kind.removesuffix("Ref"), source).items()}
        for entry in container.get("env", []):
            if "valueFrom" not in entry:
                variables[entry["name"]] = expand(entry.get("value", ""), variables)
                continue
            ((kind, source),) = entry["valueFrom"].items()
            if kind == "fieldRef":
                variables[entry["name"]] = self.field(source)
            else:
                selection = source | {"items": [{"key": source["key"], "path": entry["name"]}]}
                variables |= {
                    key: value.decode() for key, value in self.data(kind[: -len("KeyRef")], selection).items()
                }
        return variables

    def volumes(self) -> dict[str, Path]:
        """Creates or updates the directories of the volumes."""
        return {volume["name"]: self.volume(volume) for volume in self.pod["spec"].get("volumes", [])}

    def volume(self, volume: Object) -> Path:
        (kind,) = set(volume) - {"name"}
        source = volume[kind]
        path: Path = self.directory / "volumes" / volume["name"]
        if kind == "persistentVolumeClaim":
            claim = self.cache.get(CLAIMS, self.namespace, source["claimName"])
            if not claim:
                raise Waiting("ContainerCreating", f"claim {source['claimName']} not found")
            path = STATE / "claims" / claim["metadata"]["uid"]
            (path / "lost+found").mkdir(0o700, parents=True, exist_ok=True)
        path.mkdir(parents=True, exist_ok=True)
        os.chown(path, 0, self.group)
        path.chmod(0o2775)
        if kind not in ("persistentVolumeClaim", "emptyDir"):
            files: dict[str, bytes] = {}
            for part in source["sources"] if kind == "projected" else [{kind: source}]:
                ((part_kind, selection),) = part.items()
                files |= self.data(part_kind, selection)
            self.project(files, path, source["defaultMode"])
        return path

    def project(self, files: dict[str, bytes], path: Path, mode: int) -> None:
        """Replaces all files at once, through the same symbolic links as the kubelet."""
        if self.written.get(path) == files:
            return
        self.written[path] = files
        version = Path(tempfile.mkdtemp(prefix="..", dir=path))
        version.chmod(0o2755)
        for name, content in files.items():
            (version / name).parent.mkdir(parents=True, exist_ok=True)
            (version / name).write_bytes(content)
            (version / name).chmod(mode)
        (path / "..next").symlink_to(version.name)
        (path / "..next").replace(path / "..data")
        for entry in version.iterdir():
            if not (path / entry.name).is_symlink():
                (path / entry.name).symlink_to(f"..data/{entry.name}")
        for link in path.iterdir():
            if not link.exists():
                link.unlink()
