#!/usr/bin/env python3
"""Makes a node's disk fail in many ways, one after another, and reports whether the node kept its promises.

After a failed write or sync, the node must exit with status 74 and one sentence, before it acknowledges anything that
isn't durable. After that, or after a power failure, it must have everything that it acknowledged. It must detect
damage, and the sentence must name the file. Each fault gets a fresh copy of a volume with thousands of values.
"""

import argparse
import copy
import itertools
import os
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import time
from concurrent.futures import ProcessPoolExecutor

from harness.releases import WRITER_OF_OLD_LEVELS, build_release
from history import History
from node import Node
from table import make_cases

HERE = os.path.dirname(os.path.abspath(__file__))
ROOT = os.path.dirname(os.path.dirname(os.path.dirname(HERE)))
WRITES = 2600

INTRODUCTION = """# Faults

This table shows how a single node behaves when its disk fails or its files are damaged. It has a database, unless the
row names the store log. Each fault runs on a fresh copy of a volume with thousands of writes. `make faults` repeats the
tests and rewrites this table.

A fault is ok if it meets two conditions. First, the node either stopped with status 74 and one sentence that names the
file, or continued. Second, everything that it had acknowledged was still there after a restart without the fault, and
after a restart from what a power failure had left. `undone` is a start after the damaged file was restored. If a disk
falsely reports a successful sync, the node can only detect the consequences. In that case, it either refuses to start,
or has lost only the last writes.
"""


class Bench:
    """The data that the cases of a process share: the executable, the shims, a folder, and the prepared volume."""

    def __init__(self, executable, previous, folder):
        os.makedirs(folder)
        self.executable, self.folder = executable, folder
        self.failing = self.build("faults/failing.c")
        self.powerless = self.build("torture/powerless.c")
        self.port = self.spare_port()
        self.prepared = os.path.join(folder, "prepared")
        self.history = History()
        self.numbers = itertools.count(1)
        # The executable and the options that write the data before a fault.
        self.writer = executable, []
        self.store = "database"
        self.log = copy.copy(self)
        self.log.store, self.log.prepared, self.log.history = "log", self.path("log"), History()
        # Version 0.9 keeps its log in RocksDB while it holds the level of version 0.3.
        self.old = copy.copy(self)
        self.old.writer = previous, ["--hold-level", "5"]
        self.old.prepared, self.old.history = self.path("old"), History()

    def build(self, source):
        library = os.path.join(self.folder, os.path.basename(source)[:-2] + ".so")
        subprocess.run(
            ["clang", "-shared", "-fPIC", "-O2", "-o", library, os.path.join(HERE, "..", source), "-ldl"], check=True)
        return library

    def spare_port(self):
        with socket.socket() as probe:
            probe.bind(("127.0.0.1", 0))
            return probe.getsockname()[1]

    def prepare(self):
        """A volume with entries in several files, and a log whose beginning was compacted and which ends as after a
        kill."""
        node = self.start(self.prepared, is_writer=True)
        connection = node.connect()
        if connection is None:
            sys.exit("the node does not start: " + " / ".join(node.lines()))
        steps = [(600, None, 50), (76, self.history.next_large, 4), (6000, self.history.next_small, 200), (WRITES, None, 50)]
        for count, make, size in steps:
            done, answer = self.history.extend(connection, count, make, size)
            if done < count:
                sys.exit(f"the node refuses writes: {answer} {node.lines()}")
        time.sleep(0.5)
        connection.close()
        node.kill()

    def path(self, name):
        return os.path.join(self.folder, name)

    def fresh(self, is_prepared=True):
        """Creates a separate volume for a case, with its contents."""
        volume = self.path(f"volume-{next(self.numbers)}")
        if not is_prepared:
            return volume, History()
        if not os.path.exists(self.prepared):
            self.prepare()
        shutil.copytree(self.prepared, volume)
        return volume, self.history.copy()

    def start(self, volume, is_writer=False, **options):
        errors = self.path(f"volume-stderr-{next(self.numbers)}")
        executable, flags = self.writer if is_writer else (self.executable, [])
        return Node(executable, options.pop("port", self.port), volume, errors, flags=flags, store=self.store, **options)

    def sweep(self):
        for name in os.listdir(self.folder):
            if name.startswith("volume-"):
                path = self.path(name)
                shutil.rmtree(path) if os.path.isdir(path) else os.remove(path)


def escape(text):
    return text.replace("|", "\\|").replace("<", "\\<")


def row(number, name, outcome):
    verdict = "ok" if not outcome.faults else "NOT OK: " + "; ".join(outcome.faults)
    return "| " + " | ".join(escape(cell) for cell in [
        str(number), name, outcome.did, outcome.kept, verdict]) + " |"


def find_executable(given):
    for path in [given] if given else [f"{ROOT}/.build/release/raftnode", f"{ROOT}/.build/debug/raftnode"]:
        if os.access(path, os.X_OK):
            return os.path.abspath(path)
    sys.exit(f"{given or 'raftnode'} is not built: make release")


bench = None
cases = []


def begin(executable, previous, folder):
    """Gives each process a separate volume, because a volume belongs to an address."""
    global bench, cases
    signal.signal(signal.SIGINT, signal.SIG_IGN)
    bench = Bench(executable, previous, os.path.join(folder, str(os.getpid())))
    cases = make_cases(bench)


def carry_out(number, is_kept):
    try:
        return cases[number].run()
    finally:
        if not is_kept:
            bench.sweep()


def main():
    options = parse()
    folder = tempfile.mkdtemp(prefix="faults-")
    os.chmod(folder, 0o755)
    # Copies the executable, so that a build in the meantime doesn't affect the test.
    executable = shutil.copy(options.executable, os.path.join(folder, "raftnode"))
    previous = str(build_release(WRITER_OF_OLD_LEVELS))
    names = [case.name for case in make_cases(None)]
    chosen = [number for number, name in enumerate(names) if options.only in name and number + 1 >= options.first]
    begun = time.monotonic()
    bad = 0
    rows = []

    def say(line):
        rows.append(line)
        print(line, flush=True)

    say("| # | fault | what the node did | what it had acknowledged | verdict |")
    say("|---|---|---|---|---|")
    try:
        with ProcessPoolExecutor(options.jobs, initializer=begin, initargs=(executable, previous, folder)) as pool:
            outcomes = pool.map(carry_out, chosen, [options.keep] * len(chosen))
            for number, outcome in zip(chosen, outcomes):
                bad += bool(outcome.faults)
                say(row(number + 1, names[number], outcome))
    finally:
        if options.keep:
            print(f"the volumes are in {folder}", file=sys.stderr)
        else:
            shutil.rmtree(folder, ignore_errors=True)
    summary = f"{len(chosen)} faults, {len(chosen) - bad} ok, {bad} not ok."
    print(f"\n{summary} It took {time.monotonic() - begun:.0f} s.")
    if options.document:
        with open(options.document, "w", encoding="utf-8") as file:
            file.write(INTRODUCTION + "\n" + "\n".join(rows) + f"\n\n{summary}\n")
    sys.exit(1 if bad else 0)


def parse():
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--node", help="the executable; .build/release/raftnode, or the debug one, if not given")
    parser.add_argument("--only", default="", help="only faults whose description has this text in it")
    parser.add_argument("--from", dest="first", type=int, default=1, help="the number of the first fault")
    parser.add_argument("--jobs", type=int, default=2, help="how many faults are tried at once (2)")
    parser.add_argument("--document", help="a file to write the table to, with an introduction")
    parser.add_argument("--keep", action="store_true", help="keep the folder with the volumes, and name it")
    options = parser.parse_args()
    options.executable = find_executable(options.node)
    return options


if __name__ == "__main__":
    main()
