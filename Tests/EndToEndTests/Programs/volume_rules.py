"""Volumes and buckets as operators provide them. Usage: volume_rules.py RAFTNODE SCENARIO"""

import json
import os
import random
import re
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from urllib.parse import urlencode

from harness.cluster import Cluster, eventually, free_ports

ROOT = Path(__file__).resolve().parents[3]
RAFTNODE = str(Path(sys.argv[1]).resolve())
# Without its capabilities, root obeys the permissions of files.
UNPRIVILEGED = ["setpriv", "--bounding-set=-all", "--inh-caps=-all"] if os.getuid() == 0 else []
for variable in [name for name in os.environ if name.startswith("AWS_") or name.lower().endswith("_proxy")]:
    del os.environ[variable]
os.environ.update(AWS_EC2_METADATA_DISABLED="true", AWS_CONFIG_FILE=os.devnull, AWS_SHARED_CREDENTIALS_FILE=os.devnull)


def run(*arguments: object) -> str:
    done = subprocess.run([*UNPRIVILEGED, RAFTNODE, *map(str, arguments)], capture_output=True, text=True, check=False)
    assert done.returncode == 0, f"{arguments} ended with {done.returncode}: {done.stdout}{done.stderr}"
    return done.stdout + done.stderr


def mount_point() -> None:
    """A volume has a `lost+found` that nobody may read, and a parent that nobody may change."""
    with Cluster(RAFTNODE, 1, store="memory") as cluster:
        ip, backups = ["--ip", cluster.nodes[0].address], f"file://{cluster.folder}/backups"
        (cluster.folder / "backups").mkdir()
        run("put", "a", 1, *ip)
        run("backup", "schedule", backups, *ip)
        eventually("there is a backup", lambda: list(cluster.folder.glob("backups/*/*.snapshot")))
        volume = cluster.folder / "mounts/data"
        (volume / "lost+found").mkdir(mode=0, parents=True)
        volume.parent.chmod(0o555)
        run("snapshot", "restore", backups, "--volume", volume, *ip)
        run("check", volume)
        run("recover", "--volume", volume, "--force-new-cluster", "--yes")


def idle_disk() -> None:
    """Idle nodes return the disk space of removed keys within a minute."""
    keys, draw = [f"key:{number}" for number in range(500)], random.Random(1)

    def stored(cluster: Cluster) -> int:
        total = 0
        for path in cluster.nodes[0].volume.glob("data-*/*"):
            with suppress(FileNotFoundError):
                total += path.stat().st_size
        return total

    with Cluster(RAFTNODE, 1) as deleted, Cluster(RAFTNODE, 1) as flushed:
        for cluster, removal in ((deleted, ["DEL", *keys]), (flushed, ["FLUSHALL"])):
            with cluster.nodes[0].redis() as client:
                for key in keys:
                    client.insist("SET", key, draw.randbytes(100_000))
                eventually("the data is in files", lambda cluster=cluster: stored(cluster) > len(keys) * 50_000)
                client.insist(*removal)
        eventually("the space is free", lambda: max(stored(deleted), stored(flushed)) < len(keys) * 10_000, 60)


def ask_minio(method: str, path: str, body: str = "", *headers: str, service: str = "s3") -> str:
    command = ["curl", "--silent", "--fail-with-body", "--aws-sigv4", f"aws:amz:us-east-1:{service}", "-X", method]
    command += ["--user", "admin:password", "--data-binary", body, os.environ["AWS_ENDPOINT_URL"] + path]
    if service == "s3":
        headers += ("x-amz-content-sha256: UNSIGNED-PAYLOAD",)
    done = subprocess.run(command + [f"-H{header}" for header in headers], capture_output=True, text=True, check=False)
    if done.returncode:
        raise OSError(f"{method} {path}: {done.returncode} {done.stdout}")
    return done.stdout or "done"


@contextmanager
def running_minio() -> Iterator[None]:
    address = f"127.0.0.1:{free_ports(1)[0]}"
    os.environ["AWS_ENDPOINT_URL"] = f"http://{address}"
    settings = {"ROOT_USER": "admin", "ROOT_PASSWORD": "password", "UPDATE": "off", "BROWSER": "off"}
    with tempfile.TemporaryDirectory(prefix="minio-") as folder:
        command = ["minio", "server", "--quiet", "--address", address, f"{folder}/data"]
        environment = os.environ | {"HOME": folder} | {f"MINIO_{name}": value for name, value in settings.items()}
        with subprocess.Popen(command, env=environment) as server:
            try:
                yield
            finally:
                server.kill()


def minio() -> None:
    """MinIO takes a backup in several parts, under Object Lock and with the permissions that the manual requires."""
    manual = (ROOT / "Docs/operating/object-stores.md").read_text()
    policy = json.dumps(json.loads(manual.split("```json")[1].split("```")[0]))
    policy = policy.replace(', "s3:ListBucketMultipartUploads"', "")
    retention = "<Rule><DefaultRetention><Mode>GOVERNANCE</Mode><Days>1</Days></DefaultRetention></Rule>"
    lock = f"<ObjectLockConfiguration><ObjectLockEnabled>Enabled</ObjectLockEnabled>{retention}"
    with running_minio():
        locking = "x-amz-bucket-object-lock-enabled: true"
        # MinIO listens before it is ready, and its parts become ready one after another.
        eventually("there is a bucket", lambda: ask_minio("PUT", "/bucket", "", locking))
        eventually("it locks", lambda: ask_minio("PUT", "/bucket?object-lock=", f"{lock}</ObjectLockConfiguration>"))
        request = urlencode({"Action": "AssumeRole", "Version": "2011-06-15", "Policy": policy})
        answer = eventually("there is a role", lambda: ask_minio("POST", "/", request, service="sts"))
        role = dict(re.findall(r"<(\w+)>([^<]+)</", answer))
        os.environ["AWS_ACCESS_KEY_ID"] = role["AccessKeyId"]
        os.environ["AWS_SECRET_ACCESS_KEY"] = role["SecretAccessKey"]
        os.environ["AWS_SESSION_TOKEN"] = role["SessionToken"]
        with Cluster(RAFTNODE, 1, store="memory") as cluster, cluster.nodes[0].json() as client:
            ip = ["--ip", cluster.nodes[0].address]
            for number in range(40):
                cluster.nodes[0].redis().insist("SET", number, os.urandom(500_000))
            run("backup", "test", "s3://bucket/prefix", *ip)
            run("backup", "schedule", "s3://bucket/prefix", *ip)
            last = eventually("the backup is complete", lambda: client.insist({"type": "backup"})["data"]["last"])
            assert last["complaint"] == "", last
            assert "done" in run("snapshot", "restore", "s3://bucket/prefix", "--volume", cluster.folder / "new", *ip)


if __name__ == "__main__":
    {scenario.__name__: scenario for scenario in (mount_point, idle_disk, minio)}[sys.argv[2]]()
    print("passed")
