"""Plays a conversation to one cluster."""

import json
import random
import signal
import socket
import time
from collections.abc import Sequence
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, suppress

from harness.clients import RedisClient, Reply, framed
from harness.cluster import Cluster, Node, eventually

from .conversation import CLOSED, SILENT, Crash, Exchange, Idle, Outage, Pace, Request, Step, Turn

STALL_SECONDS = 12
CLEARING = [["CONFIG", "SET", "notify-keyspace-events", ""], ["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"]]


def write(connection: socket.socket, content: bytes, pace: Pace) -> None:
    cuts, pause = [], 0.002
    if pace is Pace.WRITES_SLOWLY:
        cuts = sorted(random.Random(len(content)).choices(range(len(content) + 1), k=40))
    elif pace is Pace.STALLS:
        cuts, pause = [len(content) // 2], STALL_SECONDS
    # The reader reports a lost connection.
    with suppress(OSError):
        for start, end in zip([0, *cuts], [*cuts, len(content)], strict=True):
            time.sleep(pause if start else 0)
            connection.sendall(content[start:end])
        if pace is Pace.CLOSES_SENDING_SIDE:
            connection.shutdown(socket.SHUT_WR)


class Player:
    def __init__(self, cluster: Cluster, pipelines: bool) -> None:
        """Without `pipelines`, each request waits for the reply to the one before it."""
        eventually("all nodes keep up", cluster.is_settled)
        leader = cluster.await_leader()
        self.nodes = sorted(cluster.nodes, key=lambda node: node is not leader)
        self.pipelines = pipelines
        self.stack = ExitStack()
        self.pool = self.stack.enter_context(ThreadPoolExecutor())
        self.faults: list[Future[None]] = []
        self.clients: dict[int, RedisClient] = {}
        self.exchanges: list[Exchange] = []
        # Requests name the latest of these numbers as "$session" and "$version", because each cluster has its own.
        self.numbers = {"session": 0, "version": 0}

    def play(self, steps: Sequence[Step]) -> list[Exchange]:
        """Starts without data, and ends early if a connection fails."""
        with self.stack:
            with self.nodes[0].redis() as client:
                for words in CLEARING:
                    client.insist(*words)
            # Otherwise, a watch at a follower could still see the clearing.
            for node in self.nodes:
                node.await_ready()
            for step in steps:
                self.take(step)
                if self.exchanges and self.exchanges[-1].reply in (CLOSED, SILENT):
                    break
        for fault in self.faults:
            fault.result()
        return self.exchanges

    def node_of(self, client: int) -> Node:
        return self.nodes[client % len(self.nodes)]

    def take(self, step: Step) -> None:
        match step:
            case Turn():
                self.talk(step)
            case Idle(seconds):
                time.sleep(seconds)
            case Outage(client, seconds):
                self.signal_others(client, signal.SIGSTOP, 0)
                self.faults.append(self.pool.submit(self.signal_others, client, signal.SIGCONT, seconds + 0.1))
                time.sleep(seconds)
            case Crash(delay):
                self.faults.append(self.pool.submit(self.crash, delay))

    def signal_others(self, client: int, number: int, delay: float) -> None:
        time.sleep(delay)
        for node in self.nodes:
            if node is not self.node_of(client) and node.process:
                node.process.send_signal(number)

    def crash(self, delay: float) -> None:
        time.sleep(delay)
        self.nodes[0].kill()
        self.nodes[0].start()
        self.nodes[0].await_ready()

    def encoded(self, request: Request) -> bytes:
        if not request.content:
            return b""
        if isinstance(request.content, list):
            return framed(request.content)
        text = json.dumps(request.content | {"keep": True})
        for name, number in self.numbers.items():
            text = text.replace(f'"${name}"', str(number))
        return text.encode() + b"\n"

    def talk(self, turn: Turn) -> None:
        if turn.client not in self.clients:
            self.clients[turn.client] = self.stack.enter_context(self.node_of(turn.client).redis(60))
        connection = self.clients[turn.client].socket
        contents = [self.encoded(request) for request in turn.requests]
        sent = time.time()
        if self.pipelines:
            writing = self.pool.submit(write, connection, b"".join(contents), turn.pace)
            if turn.pace is Pace.WRITES_ALL_FIRST:
                writing.result()
        for request, content in zip(turn.requests, contents, strict=True):
            if not self.pipelines:
                sent = time.time()
                write(connection, content, Pace.QUICK)
            elif turn.pace is Pace.READS_SLOWLY:
                time.sleep(0.3 / len(contents))
            if not self.listen(turn.client, request, sent):
                return
        if self.pipelines:
            writing.result()

    def listen(self, client: int, request: Request, sent: float) -> bool:
        """Reads the replies to a request, and returns whether all have arrived."""
        left = request.replies
        while left:
            reply = self.read(self.clients[client], request)
            # A flood repeats long replies, which can share their memory.
            reply = next((former.reply for former in self.exchanges[-4:] if former.reply.raw == reply.raw), reply)
            self.exchanges.append(Exchange(client, request, reply, sent, time.time()))
            if reply is CLOSED or reply is SILENT:
                return False
            left -= request.until in reply.raw
        return True

    def read(self, client: RedisClient, request: Request) -> Reply:
        try:
            if isinstance(request.content, list):
                return client.read()
            line = client.read_line()
        except TimeoutError:
            return SILENT
        except OSError:
            return CLOSED
        self.numbers |= {name: value for name, value in json.loads(line).items() if name in self.numbers}
        return Reply(line)
