"""Runs a command beside a new Kubernetes cluster, in private namespaces that vanish when the command exits.

The command finds helm, kubectl and raftnode, and resolves the names of Services. It can't reach other machines.
"""

import argparse
import os
import shutil
import signal
import subprocess
import sys
from pathlib import Path

from harness.releases import PREVIOUS, ROOT, build_release, version_of

from . import control_plane, kubelet, network
from .api import STATE


def parse_arguments() -> argparse.Namespace:
    parser = argparse.ArgumentParser(prog="Scripts/python.sh -m kube", description=__doc__)
    parser.add_argument("--old", help="the executable of a second image; 'previous' builds that release")
    parser.add_argument("--logs", type=Path, default=ROOT / ".build/kubernetes-logs", help="the directory for logs")
    parser.add_argument("raftnode", type=Path, help="the executable of the image raftnode:VERSION")
    parser.add_argument("command", nargs=argparse.REMAINDER, help="default: bash")
    arguments = parser.parse_args()
    if sys.platform != "linux" or os.geteuid() != 0:
        parser.error("this needs root on Linux")
    if arguments.old:
        arguments.old = build_release(PREVIOUS) if arguments.old == "previous" else Path(arguments.old)
    for executable in filter(None, [arguments.raftnode, arguments.old]):
        if not executable.is_file():
            parser.error(f"{executable} doesn't exist")
    return arguments


def prepare_machine() -> None:
    os.umask(0o022)
    resolver = Path("/etc/resolv.conf").resolve()
    subprocess.run(["mount", "-t", "tmpfs", "none", "/run"], check=True)
    STATE.mkdir()
    (STATE / "resolver").write_text(network.resolver_file("default"))
    # With systemd, the file was below /run.
    if not resolver.exists():
        resolver.parent.mkdir(parents=True, exist_ok=True)
        resolver.touch()
    subprocess.run(["mount", "--bind", STATE / "resolver", resolver], check=True)
    network.create_bridge()
    for name in list(os.environ):
        if name.lower().endswith("_proxy") or name.startswith(("HELM_", "ETCD_")):
            del os.environ[name]
    os.environ["PATH"] = f"{STATE}/new:{ROOT}/.build/kubernetes/bin:{ROOT}/.build/helm/bin:{os.environ['PATH']}"
    os.environ["KUBECONFIG"] = str(control_plane.CONFIGURATION)
    os.environ["KUBECACHEDIR"] = str(STATE / "cache")
    os.environ["AWS_EC2_METADATA_DISABLED"] = "true"


def load_image(executable: Path, name: str) -> Path:
    """Copies the executable, so that the pods' user can run it, and a build doesn't replace it."""
    copy = STATE / name / "raftnode"
    copy.parent.mkdir()
    shutil.copyfile(executable, copy)
    copy.chmod(0o755)
    return copy


def main() -> int:
    arguments = parse_arguments()
    if os.environ.pop("KUBE_IS_ISOLATED", None) is None:
        for tools in ("helm", "kubernetes"):
            subprocess.run([ROOT / "Scripts/install-conda.sh", tools], check=True)
        spaces = "unshare --net --mount --pid --mount-proc --kill-child".split()
        os.execvpe("unshare", [*spaces, *sys.orig_argv], os.environ | {"KUBE_IS_ISOLATED": "1"})
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    arguments.logs.mkdir(parents=True, exist_ok=True)
    prepare_machine()
    new = load_image(arguments.raftnode, "new")
    images = {f"raftnode:{version_of(new)}": new}
    if arguments.old:
        images[f"raftnode:{version_of(arguments.old)}"] = load_image(arguments.old, "old")
    print(f"starting Kubernetes with {' and '.join(images)}; the logs are in {arguments.logs}", file=sys.stderr)
    control_plane.start(arguments.logs)
    kubelet.start(images, arguments.logs)
    return subprocess.call(arguments.command or ["bash"])


sys.exit(main())
