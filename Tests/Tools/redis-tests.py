#!/usr/bin/env python3
"""Runs the tests of Redis 7.0 for its data types against three nodes, with each store: redis-tests.py RAFTNODE [UNIT…]

The source of Redis comes from its website, or from the folder in REDIS_SOURCE. STORE selects one store.
Each store runs twice: with full access, and as the owner of a named namespace. ROLE=admin or ROLE=owner selects one.
Tests/EndToEndTests/Redis/differences.txt lists the tests to skip, with reasons, and differences-owner.txt those that
only an owner skips. Exits with status 1 if any other test fails.
"""

import itertools
import os
import pathlib
import re
import shutil
import socket
import subprocess
import sys
import tarfile
import tempfile
import time
import urllib.request

from harness.clients import RedisClient

ROOT = pathlib.Path(__file__).resolve().parents[2]
CASES = ROOT / "Tests/EndToEndTests/Redis"
VERSION = "7.0.15"
UNITS = ["type/string", "type/incr", "expire", "keyspace", "scan", "type/hash", "type/set", "type/zset", "type/list",
         "type/stream", "type/stream-cgroups", "scripting", "multi", "pubsub", "bitops", "bitfield", "dump", "geo",
         "other"]
# Features of a single server: restarts, replicas, debugging, and values of several gigabytes.
TAGS = ("-needs:debug -needs:repl -needs:save -needs:config-maxmemory -needs:reset -external:skip -cluster -large-memory "
        "-slow")
LISTS = {"admin": ["differences.txt"], "owner": ["differences.txt", "differences-owner.txt"]}


def source():
    """The folder with the tests."""
    if "REDIS_SOURCE" in os.environ:
        return pathlib.Path(os.environ["REDIS_SOURCE"])
    folder = ROOT / ".build" / "redis-tests"
    if not (folder / f"redis-{VERSION}").exists():
        folder.mkdir(parents=True, exist_ok=True)
        archive, _ = urllib.request.urlretrieve(f"https://download.redis.io/releases/redis-{VERSION}.tar.gz")
        with tarfile.open(archive) as files:
            files.extractall(folder, filter="data")
    return folder / f"redis-{VERSION}"


def free_port():
    with socket.socket() as free:
        free.bind(("127.0.0.1", 0))
        return free.getsockname()[1]


def start(raftnode, store, folder):
    addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
    nodes = [subprocess.Popen(
        [raftnode, "--ip", address, "--store", store, "--volume", f"{folder}/{place}",
         "--peers", ",".join(other for other in addresses if other != address)],
        stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL) for place, address in enumerate(addresses)]
    port = int(addresses[1].split(":")[1])
    for _ in range(200):
        time.sleep(0.1)
        try:
            with socket.create_connection(("127.0.0.1", port), 5) as client:
                client.sendall(b"SET ready 1\r\n")
                if client.recv(100).startswith(b"+OK"):
                    return nodes, port
        except OSError:
            pass
    sys.exit("the nodes do not answer")


def make_owner(port):
    """The tests can't log in, so the user `default` gets the rules of the role `owner`."""
    with RedisClient(port) as client:
        client.insist("ACL", "SETUSER", "root", "on", ">root", "~*", "&*", "+@all")
        client.insist("AUTH", "root", "root")
        client.insist("ACL", "SETUSER", "default", "reset", "on", "nopass", "~*", "&*", "+@all", "resetdbs", "db=shop",
                      "owner")
    with RedisClient(port) as client:
        if client.insist("CONFIG", "GET", "databases").items[1].text != b"1":
            sys.exit("the user default is no owner")


def with_admin(folder, unit, place):
    """Returns a unit that runs another after owner.tcl, as a path from the folder of the tests."""
    wrapper = pathlib.Path(place) / "unit"
    first = ROOT / "Tests/EndToEndTests/Programs/owner.tcl"
    wrapper.with_suffix(".tcl").write_text(f"source {{{first}}}\nsource tests/{unit}.tcl\n")
    return os.path.relpath(wrapper, (folder / "tests").resolve())


def run(folder, unit, port, skipped):
    # A node reports the encodings of Redis 7.4, which `make redis-compare` checks.
    command = ["./runtest", "--host", "127.0.0.1", "--port", str(port), "--singledb", "--tags", TAGS, "--single",
               unit, "--skipfile", skipped, "--durable", "--ignore-encoding", "--timeout", "300"]
    found = subprocess.run(command, cwd=folder, capture_output=True, text=True, errors="replace", timeout=900)
    text = re.sub(r"\x1b\[[0-9;]*m", "", found.stdout)
    faults = re.findall(r"^\[(?:err|exception|TIMEOUT)\]: .*(?:\n(?!\[).*){0,3}", text, re.M)
    passed = len(re.findall(r"^\[ok\]", text, re.M))
    if not faults and (found.returncode or not passed):
        faults.append(f"the unit ended with status {found.returncode}: {text[-300:]}{found.stderr[-200:]}")
    return passed, faults


def main(raftnode, units):
    folder = source()
    (folder / "src").mkdir(exist_ok=True)
    for program in ("redis-server", "redis-cli", "redis-benchmark"):
        if not (folder / "src" / program).exists():
            (folder / "src" / program).symlink_to(shutil.which(program) or "/bin/false")
    failures = 0
    stores, roles = os.environ.get("STORE", "log memory database").split(), os.environ.get("ROLE", "admin owner").split()
    for store, role in itertools.product(stores, roles):
        names = [name for file in LISTS[role] for name in (CASES / file).read_text().splitlines()]
        with tempfile.TemporaryDirectory() as place:
            skipped = pathlib.Path(place) / "skipped"
            skipped.write_text("".join(f"{name}\n" for name in names if name and not name.startswith("#")))
            nodes, port = start(raftnode, store, place)
            try:
                if role == "owner":
                    make_owner(port)
                for unit in units:
                    path = with_admin(folder, f"unit/{unit}", place) if role == "owner" else f"unit/{unit}"
                    passed, faults = run(folder, path, port, str(skipped))
                    failures += len(faults)
                    print(f"{'FAILED' if faults else 'ok    '} {store:8} {role} {unit}: {passed} passed, "
                          f"{len(faults)} failed", flush=True)
                    for fault in faults:
                        print(f"    {fault[:600]}", flush=True)
            finally:
                for node in nodes:
                    node.kill()
                    node.wait()
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main(str(pathlib.Path(sys.argv[1]).resolve()), sys.argv[2:] or UNITS)
