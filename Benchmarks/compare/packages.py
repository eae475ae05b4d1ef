"""Installs the compared servers from Debian packages, and builds the client for etcd."""
import hashlib
import os
import shutil
import statistics
import subprocess
import tempfile
import time
from pathlib import Path

HERE = os.path.dirname(os.path.abspath(__file__))
REPOSITORY = os.path.dirname(os.path.dirname(HERE))
BUILT = os.path.join(REPOSITORY, ".build", "compare")
POLICY = "/usr/sbin/policy-rc.d"

# The required programs and folders, and the packages that provide them.
NEEDS = [("etcd", "etcd-server"), ("redis-server", "redis-server"), ("redis-benchmark", "redis-tools")]
GO = [("go", "golang-go"), ("/usr/share/gocode/src/go.etcd.io/etcd/clientv3", "golang-etcd-server-dev")]
GCC, IPTABLES = [("gcc", "gcc")], [("iptables", "iptables")]


class Missing(Exception):
    """A required program can't be installed or run here."""


def find(name):
    """Returns the path of a program. Also searches folders for servers, which may not be on a user's PATH."""
    if name.startswith("/"):
        return name if os.path.exists(name) else None
    return shutil.which(name, path=os.environ.get("PATH", "") + f":/usr/sbin:/sbin:{BUILT}")


def install(needs):
    """Installs missing packages, without starting or enabling their services."""
    missing = [package for need, package in needs if not find(need)]
    if missing:
        print("installing:", *missing, flush=True)
        prefix = [] if os.getuid() == 0 else ["sudo"]
        if not find("apt-get") or prefix and not find("sudo"):
            raise Missing(f"please install by hand: {' '.join(missing)}")
        apt = [*prefix, "env", "DEBIAN_FRONTEND=noninteractive", "apt-get", "-q"]
        subprocess.run([*apt, "update"], check=False, stdout=subprocess.DEVNULL)
        made = forbid_services(prefix)
        try:
            done = subprocess.run(
                [*apt, "install", "-y", "--no-install-recommends", *missing], stdout=subprocess.DEVNULL)
        finally:
            if made:
                subprocess.run([*prefix, "rm", "-f", POLICY], check=True)
        if done.returncode != 0:
            raise Missing(f"apt-get could not install: {' '.join(missing)}")
        disable_services(prefix, missing)
    still = [package for need, package in needs if not find(need)]
    if still:
        raise Missing(f"not there after installation: {' '.join(still)}")


def forbid_services(prefix):
    """Keeps packages from starting services during installation. Returns whether it created the policy file."""
    if os.path.exists(POLICY):
        return False
    text = "#!/bin/sh\nexit 101\n"
    subprocess.run([*prefix, "tee", POLICY], input=text, text=True, stdout=subprocess.DEVNULL, check=True)
    subprocess.run([*prefix, "chmod", "755", POLICY], check=True)
    return True


def disable_services(prefix, packages):
    """Keeps newly installed services from starting at the next boot."""
    if not find("systemctl"):
        return
    for package, service in (("etcd-server", "etcd"), ("redis-server", "redis-server")):
        if package in packages:
            subprocess.run(
                [*prefix, "systemctl", "disable", service], stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL)


def etcd_client() -> str:
    """Builds the client for etcd, unless an earlier run has built it from the same sources. Returns its path."""
    folder = os.path.join(HERE, "etcdload")
    sources = b"".join(source.read_bytes() for source in sorted(Path(folder).glob("*.go")))
    etcdload = os.path.join(BUILT, f"etcdload-{hashlib.sha256(sources).hexdigest()[:12]}")
    if not os.path.exists(etcdload):
        install(GO)
        environment = dict(
            os.environ, GO111MODULE="off", GOPATH="/usr/share/gocode", GOFLAGS="",
            GOCACHE=os.path.join(BUILT, "go-cache"))
        run([find("go"), "build", "-o", etcdload, "."], folder, environment)
    return etcdload


def slow_disk() -> str:
    """Builds the library that slows down disks. Returns its path."""
    install(GCC)
    disk, source = os.path.join(BUILT, "failing.so"), os.path.join(REPOSITORY, "Tests", "Tools", "faults", "failing.c")
    run([find("gcc"), "-O2", "-Wall", "-shared", "-fPIC", "-o", disk, source, "-ldl"], HERE, dict(os.environ))
    return disk


def run(command, folder, environment):
    done = subprocess.run(command, cwd=folder, env=environment, capture_output=True, text=True)
    if done.returncode != 0:
        raise Missing(f"{' '.join(command)}: {done.stderr.strip()}")


def versions(raftnode):
    """Returns the versions of all compared programs, as they report them, and a description of the machine."""
    def first(*command):
        return subprocess.run(command, capture_output=True, text=True).stdout.strip().split("\n")[0]

    return {
        "raftnode": first(raftnode, "--version"),
        "etcd": first(find("etcd"), "--version").replace(" Version:", ""),
        "redis": first(find("redis-server"), "--version"),
        "kernel": first("uname", "-sr"),
        "system": system_name(),
        "processor": processor_name(),
        "cores": os.cpu_count(),
        "memory_gib": round(os.sysconf("SC_PHYS_PAGES") * os.sysconf("SC_PAGE_SIZE") / 2**30),
        "file_system": first("findmnt", "--noheadings", "--output", "FSTYPE", "--target", BUILT),
        "sync_ms": sync_milliseconds(),
    }


def sync_milliseconds():
    """Returns the median time to append a few bytes to a file and sync it, on the disk that the servers use."""
    times = []
    with tempfile.TemporaryFile(dir=BUILT, buffering=0) as file:
        for _ in range(101):
            began = time.monotonic()
            file.write(bytes(128))
            os.fdatasync(file.fileno())
            times.append(1000 * (time.monotonic() - began))
    return statistics.median(times)


def system_name():
    try:
        with open("/etc/os-release") as lines:
            return next(line.split("=", 1)[1].strip().strip('"') for line in lines if line.startswith("PRETTY_NAME="))
    except (OSError, StopIteration):
        return "unknown"


def processor_name():
    with open("/proc/cpuinfo") as lines:
        return next((line.split(":", 1)[1].strip() for line in lines if line.startswith("model name")), "unknown")
