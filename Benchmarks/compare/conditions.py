"""Compares a cluster with itself under conditions that should cost little, such as alternating pipelines, encryption
and a slow disk."""
import os
import subprocess
import time

import rows
import scaling
import servers
import stats

SYNC_MILLISECONDS = 50


def alternating(loads, repeats, raftnode, say):
    """Compares `SET GET SET GET …` with the same number of writes followed by reads."""
    with rows.make("raftnode", raftnode) as server:
        server.await_all()
        rows.fill(loads, server, rows.KEYS)
        options = {**rows.PIPELINED, "keys": rows.KEYS, "reads": 0.5}
        for where in ("follower", "leader"):
            results = scaling.in_turns(
                loads, repeats, (server, {**options, "order": "alternating"}, where),
                (server, {**options, "order": "grouped"}, where))
            yield scaling.throughputs(
                f"SET GET SET GET …, 32 deep, to the same commands grouped, at {'a' if where == 'follower' else 'the'} "
                f"{where}", results, say, unit="requests/s")


class SlowDisks(servers.Raftnode):
    """A cluster in which the disk of each node can be slowed down at run time."""

    def __init__(self, raftnode, shim):
        self.shim = shim
        super().__init__(raftnode, "database")
        self.root = os.path.realpath(self.root)

    def mark(self, number):
        return f"{self.root}/{number}.slow"

    def environment(self, number):
        return dict(
            os.environ, LD_PRELOAD=self.shim, FAILING_ROOT=self.folder(number), FAILING_WHEN=self.mark(number),
            FAILING_FAULT=f"sync:*:1:{SYNC_MILLISECONDS}ms:0")

    def slow_down(self, number):
        with open(self.mark(number), "w"):
            pass

    def speed_up(self, number):
        if os.path.exists(self.mark(number)):
            os.remove(self.mark(number))

    def follow(self, number):
        """Makes sure that this node is a follower."""
        until = time.monotonic() + self.patience
        while self.await_leader() == number:
            if time.monotonic() > until:
                raise servers.Failed(f"{self.name} {number} does not hand its leadership over")
            self.hand_over()
            time.sleep(0.2)


def slow_disk(loads, repeats, raftnode, shim, say):
    """Compares writes through a follower with a slow disk and with a healthy one."""
    results = {True: [], False: []}
    with SlowDisks(raftnode, shim) as server:
        server.await_all()
        slow = (server.await_leader() + 1) % server.count
        for repeat in range(repeats):
            for is_slow in ((True, False) if repeat % 2 == 0 else (False, True)):
                server.follow(slow)
                if is_slow:
                    server.slow_down(slow)
                results[is_slow].append(loads.run(server, {"clients": 64, "keys": rows.KEYS}, slow))
                server.speed_up(slow)
                server.await_rest()
    yield scaling.latencies(
        f"p99 of durable writes, 64 clients, through a follower whose disk takes {SYNC_MILLISECONDS} ms per sync, "
        "to the same cluster healthy", (results[True], results[False]), ("p99",), say)


def node_encryption(loads, repeats, raftnode, say):
    yield scaling.of_clusters(
        "raftnode-key", "raftnode", "TLS between nodes to plain text", loads, repeats, raftnode, say)


def client_encryption(loads, repeats, raftnode, say):
    """Compares TLS clients with plain-text clients of the same cluster."""
    with rows.make("raftnode-key", raftnode) as server:
        server.await_all()
        authority = f"{server.root}/ca.pem"
        with open(authority, "w") as file:
            subprocess.run([raftnode, "key", "authority", f"{server.root}/cluster.key"], check=True, stdout=file)
        for title, options in (
                ("durable writes, 64 clients", {"clients": 64}),
                ("reads, 64 clients", {"clients": 64, "reads": 1})):
            options = {"keys": rows.KEYS, **options}
            results = scaling.in_turns(
                loads, repeats, (server, {**options, "authority": authority}, "any"), (server, options, "any"))
            yield scaling.throughputs(f"{title}: TLS clients to plain ones", results, say, unit="requests/s")


def measure(loads, repeats, raftnode, shim, say):
    yield "alternating pipelines", lambda: list(alternating(loads, repeats, raftnode, say))
    yield "a slow disk", lambda: list(slow_disk(loads, repeats, raftnode, shim, say))
    yield "TLS between nodes", lambda: list(node_encryption(loads, repeats, raftnode, say))
    yield "TLS clients", lambda: list(client_encryption(loads, repeats, raftnode, say))
