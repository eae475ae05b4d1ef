"""Installs the compared servers from Debian packages, and builds the client for etcd."""
import os
import shutil
import statistics
import subprocess
import tempfile
import time

HERE = os.path.dirname(os.path.abspath(__file__))
REPOSITORY = os.path.dirname(os.path.dirname(HERE))
BUILT = os.path.join(REPOSITORY, ".build", "compare")
POLICY = "/usr/sbin/policy-rc.d"

# The required programs and folders, and the packages that provide them.
NEEDS = [
    ("etcd", "etcd-server"),
    ("redis-server", "redis-server"),
    ("redis-benchmark", "redis-tools"),
    ("go", "golang-go"),
    ("/usr/share/gocode/src/go.etcd.io/etcd/clientv3", "golang-etcd-server-dev"),
    ("gcc", "gcc"),
    ("iptables", "iptables"),
]


class Missing(Exception):
    """A required program can't be installed or run here."""


def find(name):
    """Returns the path of a program. Also searches folders for servers, which may not be on a user's PATH."""
    if name.startswith("/"):
        return name if os.path.exists(name) else None
    return shutil.which(name, path=os.environ.get("PATH", "") + ":/usr/sbin:/sbin")


def install():
    """Installs missing packages, without starting or enabling their services."""
    missing = [package for need, package in NEEDS if not find(need)]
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
    still = [package for need, package in NEEDS if not find(need)]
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


def build(with_etcd=True):
    """Builds the client for etcd, the allocation counter, and the library that slows down disks. Returns the paths."""
    os.makedirs(BUILT, exist_ok=True)
    etcdload, counter, disk = (os.path.join(BUILT, name) for name in ("etcdload", "counting.so", "failing.so"))
    environment = dict(
        os.environ, GO111MODULE="off", GOPATH="/usr/share/gocode", GOFLAGS="",
        GOCACHE=os.path.join(BUILT, "go-cache"))
    if with_etcd:
        run([find("go"), "build", "-o", etcdload, "."], os.path.join(HERE, "etcdload"), environment)
    run([find("gcc"), "-O2", "-Wall", "-shared", "-fPIC", "-o", counter, "counting.c"], HERE, dict(os.environ))
    source = os.path.join(REPOSITORY, "Scripts", "faults", "failing.c")
    run([find("gcc"), "-O2", "-Wall", "-shared", "-fPIC", "-o", disk, source, "-ldl"], HERE, dict(os.environ))
    return etcdload, counter, disk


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
        "go": first(find("go"), "version"),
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
