"""The files of `make dist`, as their users get them. `make test-dist` runs this, as root."""

import gzip
import hashlib
import json
import re
import shlex
import subprocess
import tarfile
import tempfile
from pathlib import Path

import pytest
from harness.cluster import Cluster

ROOT = Path(__file__).resolve().parents[3]
DIST = ROOT / ".build/dist"
MANUAL = (ROOT / "Docs/operating/install.md").read_text()
VERSION = re.search(r'versionNumber = "(.*)"', (ROOT / "Sources/raftnode/RaftNodeCommand.swift").read_text())[1]
PATH = "PATH=/usr/local/bin:/usr/bin:/usr/sbin"


def run(*words, **options):
    return subprocess.run(words, check=True, text=True, stdout=subprocess.PIPE, **options).stdout


ARCHITECTURE = run("dpkg", "--print-architecture").strip()
NAME = f"raftnode-{VERSION}-linux-{ARCHITECTURE}"
IMAGE = DIST / f"{NAME}.oci.tar"


def inside(root, script):
    return run("env", "-i", PATH, "chroot", root, "sh", "-ec", script)


def unpacked_image():
    with tempfile.TemporaryDirectory(prefix="raftnode-dist-", dir="/var/tmp") as folder:
        run("tar", "-xf", IMAGE, cwd=folder)
        run("umoci", "raw", "unpack", "--image", f"{folder}:{VERSION}", f"{folder}/root")
        yield Path(folder, "root")


@pytest.fixture(scope="module")
def image():
    yield from unpacked_image()


@pytest.fixture(scope="module")
def machine():
    """A minimal Debian, on which the manual's commands have installed the tarball."""
    for root in unpacked_image():
        inside(root, "dpkg --purge raftnode; install -d -o nobody /srv/node")
        assert not (root / "usr/bin/raftnode").exists()
        run("cp", DIST / f"{NAME}.tar.gz", DIST / "SHA256SUMS", root)
        steps = re.search(r"## The tarball.*?```sh\n(.*?)```", MANUAL, re.S)[1]
        inside(root, steps.replace("sudo ", "").replace("VERSION", VERSION).replace("amd64", ARCHITECTURE))
        yield root


def launcher(root, config, path):
    """Writes a script that starts the entry point as an engine would: with a read-only root, and its own volume."""
    user, group = config["User"].split(":")
    (volume,) = config["Volumes"]
    enter = ["unshare", f"--root={root}", f"--wd={config['WorkingDir']}", f"--setuid={user}", f"--setgid={group}"]
    command = ["env", "-i", "AWS_EC2_METADATA_DISABLED=true", *config["Env"], *enter, *config["Entrypoint"]]
    path.write_text(f"""#!/usr/bin/env -S unshare --mount sh -e
        [ -d volume ] || cp -a {root}{volume} volume
        mount --bind --read-only {root} {root}
        mount --bind volume {root}{volume}
        mount --rbind /proc {root}/proc
        mount --rbind /dev {root}/dev
        exec {shlex.join(command)} "$@"
    """)
    path.chmod(0o755)
    return path


def check_cluster(root, config, folder):
    """Three nodes with TLS between them keep their data through a crash of all, and then lose their leader."""
    assert run("find", root, "-name", "libswift*", "-o", "-name", "librocksdb*") == ""
    program = launcher(root, config, folder / "launch")
    run(program, "key", "new", "cluster.key", cwd=folder)
    run("cp", "-a", folder / "volume/cluster.key", root / "run")
    key = ["--key", "/run/cluster.key"]
    values = {f"key{number}": b"%d" % number * 500 for number in range(200)}
    with Cluster(program, arguments=[*key, "--plain-clients", "all"]) as cluster:
        with cluster.nodes[0].redis() as client:
            client.insist("MSET", *(word for pair in values.items() for word in pair))
        cluster.kill()
        cluster.start()
        assert cluster.await_leader().stop() == 0
        leader = cluster.await_leader()
        assert Path(f"/proc/{leader.process.pid}/root").samefile(root)
        run(program, "put", "color", "blue", "--ip", leader.address, *key, cwd=folder)
        with leader.redis() as client:
            assert [item.text for item in client.insist("MGET", "color", *values).items] == [b"blue", *values.values()]


def test_image_runs_a_cluster(image, tmp_path):
    config = json.loads(run("skopeo", "inspect", "--config", f"oci-archive:{IMAGE}"))
    assert (config["architecture"], config["config"]["User"]) == (ARCHITECTURE, "65532:65532")
    check_cluster(image, config["config"], tmp_path)


def test_tarball_runs_a_cluster_through_a_symlink(machine, tmp_path):
    assert (machine / "usr/local/bin/raftnode").is_symlink()
    config = {"User": "65534:65534", "Env": [PATH], "Entrypoint": ["raftnode"]}
    check_cluster(machine, config | {"WorkingDir": "/srv/node", "Volumes": ["/srv/node"]}, tmp_path)


def test_tarball_needs_only_what_the_manual_says(machine):
    headers = run("objdump", "--private-headers", machine / "opt" / NAME / "bin/raftnode")
    needed = set(re.findall(r"NEEDED +lib(\S+)\.so", headers))
    assert needed == {"c", "m", "gcc_s", "stdc++", "ssl", "crypto", "z"}
    assert not re.search("RPATH|RUNPATH", headers)
    floor = int(re.search(r"glibc 2\.(\d+)", MANUAL)[1])
    assert max(map(int, re.findall(r"GLIBC_2\.(\d+)", headers))) <= floor


def test_tarball_uses_jemalloc_with_its_options(machine):
    # Not in the chroot: without /proc, the executable finds none of its arguments.
    program = machine / "opt" / NAME / "bin/raftnode"
    report = run("env", "MALLOC_CONF=stats_print:true", program, "--version", stderr=subprocess.STDOUT)
    assert "opt.retain: false" in report


def test_monitoring_files_and_licenses_are_included(image, machine):
    """The image has its files from the Debian package."""
    for share in image / "usr/share", machine / "opt" / NAME / "share":
        for name in "alerts.yml", "grafana.json":
            assert (share / "raftnode" / name).read_bytes() == (ROOT / "Docs/operating" / name).read_bytes()
        licenses = (share / "doc/raftnode/copyright").read_text()
        assert (ROOT / "LICENSE").read_text() in licenses
        assert {"Swift", "swift-log", "rocksdb", "jemalloc"} <= set(re.findall(r"^=== (.*)", licenses, re.M))


def test_image_has_nothing_of_the_build_machine(image):
    for name in "hostname", "hosts", "resolv.conf", "machine-id":
        assert inside(image, f"test ! -e /etc/{name} || cat /etc/{name}") == "", name
    assert not re.search(r"(?i)proxy|Acquire::Check", inside(image, "apt-config dump --no-empty Acquire"))
    assert "proxy" not in run("skopeo", "inspect", "--config", f"oci-archive:{IMAGE}").lower()
    trusted = inside(image, "cat /etc/ssl/certs/ca-certificates.crt").split()
    assert trusted and set(trusted) == set(inside(image, "cat /usr/share/ca-certificates/mozilla/*").split())


def test_image_is_also_in_dockers_format():
    with tarfile.open(IMAGE) as archive:
        (manifest,) = json.load(archive.extractfile("manifest.json"))
        (entry,) = json.load(archive.extractfile("index.json"))["manifests"]
        layers = [hashlib.file_digest(gzip.open(archive.extractfile(name)), "sha256") for name in manifest["Layers"]]
    assert manifest["RepoTags"] == [entry["annotations"]["io.containerd.image.name"]]
    config = json.loads(run("skopeo", "inspect", "--config", f"docker-archive:{IMAGE}:raftnode:{VERSION}"))
    assert config["rootfs"]["diff_ids"] == [f"sha256:{layer.hexdigest()}" for layer in layers]


def test_chart_uses_the_image():
    manifest = run(ROOT / ".build/helm/bin/helm", "template", "raftnode", DIST / f"raftnode-{VERSION}.tgz")
    assert set(re.findall(r'^ +image: "?([^"\s]+)', manifest, re.M)) == {f"raftnode:{VERSION}"}


def test_checksums_cover_the_files_that_the_manual_lists():
    listed = re.findall(r"^\| `(raftnode.VERSION\S+)` \|", MANUAL, re.M)
    expected = {name.replace("VERSION", VERSION).replace("amd64", ARCHITECTURE) + ": OK" for name in listed}
    assert set(run("sha256sum", "--check", "SHA256SUMS", cwd=DIST).splitlines()) == expected


def test_workflows_pass_actionlint():
    assert run(ROOT / ".build/actionlint/bin/actionlint", cwd=ROOT) == ""


def test_a_tag_pins_its_toolchain_and_dependencies(tmp_path: Path) -> None:
    texts = [path.read_text() for path in [*ROOT.glob(".github/workflows/*"), ROOT / "Containerfile"]]
    (image,) = {name for text in texts for name in re.findall(r"\bswift:(\S+)", text)}
    assert re.match(r"\d+\.\d+\.\d+-", image)
    assert all(re.search("RAFTNODE_PINNED(: |=)1", text) for text in texts)
    manifest = run("env", "RAFTNODE_PINNED=1", "swift", "package", "--scratch-path", tmp_path, "dump-package", cwd=ROOT)
    requirements = [each["sourceControl"][0]["requirement"] for each in json.loads(manifest)["dependencies"]]
    assert requirements and all("exact" in requirement for requirement in requirements)
