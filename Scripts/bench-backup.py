#!/usr/bin/env python3
"""Measures the cost of backups for a cluster: the memory of the node that makes them, and the latency of clients.

usage: bench-backup.py [--raftnode FILE] [--megabytes 1024] [--to file|s3] [--rounds 5] [--seconds 15] [--rate 500]

Starts three nodes with databases in .build/bench-backup, fills them, and puts a steady load on them, alternating
between no backups and continuous ones. With `--to s3`, moto is the object store, which must be installed in
.build/python. Exits with status 1 if a backup needs more than 64 MiB of additional memory, or more than doubles the
99th percentile of latency.
"""
import argparse
import json
import os
import pathlib
import random
import shutil
import signal
import socket
import statistics
import subprocess
import sys
import threading
import time

ROOT = pathlib.Path(__file__).resolve().parent.parent
FOLDER = ROOT / ".build/bench-backup"
VALUE_BYTES = 512 << 10
MEMORY_MAX = 64
RATIO_MAX = 2.0


def arguments():
    parser = argparse.ArgumentParser(description="Measures what backups cost a cluster.")
    parser.add_argument("--raftnode", default=str(ROOT / ".build/release/raftnode"))
    parser.add_argument("--megabytes", type=int, default=1024, help="data in the cluster")
    parser.add_argument("--to", choices=["file", "s3"], default="file")
    parser.add_argument("--rounds", type=int, default=5)
    parser.add_argument("--seconds", type=float, default=15, help="length of each measurement")
    parser.add_argument("--rate", type=int, default=500, help="requests of clients in a second, half of them writes")
    return parser.parse_args()


def free_port():
    with socket.socket() as probe:
        probe.bind(("127.0.0.1", 0))
        return probe.getsockname()[1]


class Memory:
    """The peak private memory of each process since the last call, in MiB."""

    def __init__(self, processes):
        self.files = {name: f"/proc/{process.pid}/status" for name, process in processes.items()}
        self.most = {}
        threading.Thread(target=self.watch, daemon=True).start()

    def watch(self):
        try:
            while True:
                for name, file in self.files.items():
                    with open(file) as lines:
                        kilobytes = next((int(line.split()[1]) for line in lines if line.startswith("RssAnon:")), 0)
                    self.most[name] = max(self.most.get(name, 0), kilobytes / 1024)
                time.sleep(0.02)
        except OSError:
            pass  # The nodes are gone.

    def take(self):
        most, self.most = self.most, {}
        return most


class Cluster:
    def __init__(self, raftnode, environment):
        self.raftnode = raftnode
        self.addresses = [f"127.0.0.1:{free_port()}" for _ in range(3)]
        self.nodes = {}
        for address in self.addresses:
            volume = FOLDER / address.rpartition(":")[2]
            peers = ",".join(other for other in self.addresses if other != address)
            self.nodes[address] = subprocess.Popen(
                [raftnode, "--ip", address, "--peers", peers, "--store", "database", "--volume", volume,
                 "--write-buffer-bytes", "16mb", "--cache-bytes", "32mb",
                 "--election-timeout", "2"],
                env=dict(os.environ, **environment), stderr=open(f"{volume}.log", "w"))

    def stop(self):
        for node in self.nodes.values():
            node.kill()
            node.wait()

    def ask(self, request):
        host, _, port = self.addresses[0].rpartition(":")
        with socket.create_connection((host, int(port)), timeout=30) as client:
            client.sendall(json.dumps(request).encode() + b"\n")
            return json.loads(client.makefile().readline())

    def command(self, *words):
        return subprocess.run(
            [self.raftnode, *words, "--ip", ",".join(self.addresses)], check=True, capture_output=True, text=True).stdout

    def await_leader(self):
        while True:
            try:
                if self.ask({"type": "put", "key": "ready", "value": 1}).get("data"):
                    return
            except (OSError, ValueError):
                pass
            time.sleep(0.1)

    def fill(self, megabytes):
        """Writes random values, which no database can compress."""
        host, _, port = self.addresses[0].rpartition(":")
        values = random.Random(1)
        with socket.create_connection((host, int(port))) as client:
            answers = client.makefile("rb")
            for start in range(0, megabytes * (1 << 20) // VALUE_BYTES, 4):
                batch = b"".join(
                    b"*3\r\n$3\r\nSET\r\n$16\r\nfilling:%08d\r\n$%d\r\n%s\r\n" % (
                        number, VALUE_BYTES, values.randbytes(VALUE_BYTES)) for number in range(start, start + 4))
                # A write may be rejected during an election.
                is_written = False
                while not is_written:
                    client.sendall(batch)
                    is_written = all([answers.readline() == b"+OK\r\n" for _ in range(4)])

    def load(self, rate, seconds):
        """The 99th percentile of latency, in milliseconds."""
        text = self.command(
            "bench", "--rate", str(rate), "--duration", str(seconds), "--reads", "0.5", "--clients", "32", "--keys", "10000",
            "--json")
        return json.loads(text)["latency_us"]["p99"] / 1_000


class Backups:
    """Makes one backup after another until stopped."""

    def __init__(self, cluster):
        self.cluster = cluster
        self.count = 0
        self.goes_on = True
        self.thread = threading.Thread(target=self.run)
        self.thread.start()

    def run(self):
        while self.goes_on:
            self.cluster.command("backup", "now")
            self.count += 1

    def stop(self):
        self.goes_on = False
        self.thread.join()


def object_store():
    """Starts moto at the lowest priority. In production, its CPU time would be spent on another machine."""
    port = free_port()
    store = subprocess.Popen(
        ["nice", "-n", "19", ROOT / ".build/python/bin/python3", ROOT / "Tests/EndToEndTests/Programs/object_store.py", "moto",
         str(port)], stdout=subprocess.PIPE, stderr=subprocess.DEVNULL, text=True)
    _, access_key, secret_key = store.stdout.readline().split()
    threading.Thread(target=store.stdout.read, daemon=True).start()
    return store, {
        "AWS_ACCESS_KEY_ID": access_key, "AWS_SECRET_ACCESS_KEY": secret_key, "AWS_ENDPOINT_URL_S3": f"http://127.0.0.1:{port}",
    }


def measure(options, cluster):
    cluster.await_leader()
    print(f"writing {options.megabytes} MiB", flush=True)
    cluster.fill(options.megabytes)
    place = "s3://default" if options.to == "s3" else f"file://{FOLDER}/backups"
    cluster.command("backup", "schedule", place, "--every", "7d", "--keep", "3")
    while not cluster.ask({"type": "backup"})["data"]["last"]:
        time.sleep(0.2)
    memory = Memory(cluster.nodes)
    print("round  p99 without  with, ms  ratio  backups  additional memory, MiB", flush=True)
    without, during, growth = [], [], []
    for number in range(options.rounds):
        memory.take()
        without.append(cluster.load(options.rate, options.seconds))
        calm = memory.take()
        backups = Backups(cluster)
        during.append(cluster.load(options.rate, options.seconds))
        backups.stop()
        busy = memory.take()
        growth.append(max(busy[name] - calm[name] for name in busy))
        print(
            f"{number + 1:5}  {without[-1]:11.2f}  {during[-1]:8.2f}  {during[-1] / without[-1]:5.2f}  {backups.count:7}"
            f"  {growth[-1]:22.1f}", flush=True)
    ratio = statistics.median(during) / statistics.median(without)
    size = cluster.ask({"type": "backup"})["data"]["last"]["bytes"] / (1 << 20)
    print(f"a backup of {size:.0f} MiB takes {max(growth):.0f} MiB of memory, and p99 times {ratio:.2f}")
    return max(growth) <= MEMORY_MAX and ratio <= RATIO_MAX


def main():
    options = arguments()
    # Leaves no process behind.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    shutil.rmtree(FOLDER, ignore_errors=True)
    (FOLDER / "backups").mkdir(parents=True)
    store, environment = object_store() if options.to == "s3" else (None, {})
    cluster = Cluster(options.raftnode, environment)
    try:
        is_good = measure(options, cluster)
    finally:
        cluster.stop()
        if store:
            store.kill()
        shutil.rmtree(FOLDER, ignore_errors=True)
    sys.exit(0 if is_good else 1)


if __name__ == "__main__":
    main()
