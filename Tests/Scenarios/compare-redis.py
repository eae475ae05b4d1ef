"""Compares a node with redis-server 7.0 on generated commands and scripts. Exits with 1 if they differ in a way that
the manual doesn't list. The course of a run depends only on the seeds and the servers' versions. The last line has a
digest of it: the commands, Redis's replies and events, the differences, and when the data was cleared.

With --newer, it compares with a later Redis or Valkey. Where that server differs from Redis 7.0, the node may answer
like either, except in the order of members and in encodings."""

import argparse
import hashlib
import os
import random
import re
import subprocess
import sys
from collections import Counter, deque
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager

from comparison import chance, forms, known, replies, scripts
from comparison.commands import AROUND_NEWER, Commands
from harness.clients import RedisClient, Reply
from harness.cluster import Cluster, eventually, free_ports


@contextmanager
def redis_server(executable: str, folder: str) -> Iterator[int]:
    port = free_ports(1)[0]
    # A high frequency makes timeouts end soon. The locale decides how SORT and Lua compare strings.
    arguments = ["--port", str(port), "--bind", "127.0.0.1", "--save", "", "--hz", "500", "--dir", folder]
    with subprocess.Popen(
        [executable, *arguments], stdout=subprocess.DEVNULL, env={**os.environ, "LC_ALL": "C"}
    ) as server:
        try:
            eventually("redis-server answers", lambda: RedisClient(port)).close()
            yield port
        finally:
            server.kill()


class Server:
    """Two connections for commands, and one that receives all messages and events."""

    def __init__(self, port: int, stack: ExitStack) -> None:
        self.clients = [stack.enter_context(RedisClient(port)) for _ in range(2)]
        self.publisher = stack.enter_context(RedisClient(port))
        self.listener = stack.enter_context(RedisClient(port))
        self.listener.insist("CONFIG", "SET", "notify-keyspace-events", "KEAn")
        self.listener.insist("PSUBSCRIBE", "*")
        self.choices = chance.Choices()

    def run(self, client: int, words: list[str], queue: list[list[str]]) -> Reply:
        return self.choices.masked(words, queue, self.clients[client].call(*words))

    def version(self) -> str:
        found = re.findall(r"(redis|valkey)_version:(\S+)", self.publisher.insist("INFO", "server").text.decode())
        return " ".join(found[-1])

    def has_order(self, words: list[str], client: int) -> bool:
        """Whether the encodings define the order of the reply to a read that has just run."""
        if words[0] not in replies.ORDERED_IN:
            return False
        keys = words[1:2] if words[0].endswith("SCAN") else words[1:]
        found = self.clients[client].pipeline([["OBJECT", "ENCODING", key] for key in keys])
        return all(reply.text in replies.ORDERED_IN[words[0]] | {b"-1", b""} for reply in found)

    def events(self, waits: bool = False) -> list[bytes]:
        """Returns what was published since the last call. With `waits`, that includes what is still on its way."""
        if waits:
            self.publisher.insist("PUBLISH", "end", "")
        events, reply = [], self.listener.read() if waits else self.listener.call("PING")
        while reply.items[0].text != b"pong" and reply.items[2].text != b"end":
            events.append(reply.items[2].text + b" " + reply.items[3].text)
            reply = self.listener.read()
        return events

    def clear(self) -> None:
        for client in self.clients:
            client.insist("RESET")
        self.clients[0].pipeline([["FLUSHALL"], ["SCRIPT", "FLUSH"], ["FUNCTION", "FLUSH"]])
        self.events(waits=True)


def parts(words: list[str], queue: list[list[str]], reply: Reply) -> list[tuple[list[str], Reply]]:
    """Returns the commands that a reply answers, each with its own reply."""
    is_transaction = words == ["EXEC"] and len(reply.items) == len(queue) > 0
    return list(zip(queue, reply.items, strict=True)) if is_transaction else [(words, reply)]


def lasting(words: list[str], queue: list[list[str]], reply: Reply) -> list[object]:
    return [replies.lasting(*part) for part in parts(words, queue, reply)]


class Comparison:
    def __init__(self, references: list[Server], node: Server, shown: int, traces: bool) -> None:
        """The first reference decides. A second one is an older version, whose answers are right too."""
        self.references, self.node = references, node
        self.version = references[0].version()
        self.shown = shown
        self.unknown: Counter[str] = Counter()
        self.known = 0
        self.names: set[str] = set()
        self.course = hashlib.sha256()
        self.traces = traces

    def note(self, *facts: object) -> None:
        """Adds to the course of the run."""
        self.course.update(repr(facts).encode())
        if self.traces:
            print(*facts)

    def report(self, name: str, text: str, context: Sequence[str] = ()) -> None:
        text = f"{self.version}, {text}"
        self.note("difference", name)
        if known.is_known(text):
            self.known += 1
            return
        self.unknown[name] += 1
        if self.unknown[name] <= self.shown:
            print(text[:4000], *(f"    after {line[:200]}" for line in context), sep="\n")

    def differences(
        self, words: list[str], queue: list[list[str]], expected: list[Reply], node: Reply
    ) -> Iterator[tuple[str, str]]:
        """Yields the name and the report of each command whose reply is none of the expected ones."""
        redis = expected[0]
        whole = [reply for reply in expected if len(reply.items) == len(node.items) == len(queue) > 0]
        if words[:2] == ["OBJECT", "ENCODING"] and not redis.is_error:
            expected = [redis]
        if words == ["EXEC"] and whole:
            for place, queued in enumerate(queue):
                yield from self.differences(queued, [], [reply.items[place] for reply in whole], node.items[place])
        elif not any(replies.agree(words, reply, node) for reply in expected):
            yield words[0], f"{' '.join(words)!r}: Redis {expected[-1].raw!r}, node {node.raw!r}"
        elif words[0] == "BITFIELD" and re.search(r"SAT .*SET (u\d+ \S+ -|i\d \S+ -\d{19})", " ".join(words)):
            # The reply has only the former value, so a difference would show at some later read.
            yield words[0], "BITFIELD may have saturated at the other end"

    def order_differences(self, words: list[str], client: int, redis: Reply, node: Reply) -> list[tuple[str, str]]:
        """Compares the order of two replies that have the same members."""
        if redis.raw == node.raw or not replies.agree(words, redis, node):
            return []
        if not self.references[0].has_order(words, client):
            return []
        return [(f"order of {words[0]}", f"order of {' '.join(words)!r}: Redis {redis.raw!r}, node {node.raw!r}")]

    def event_differences(self, ran: list[list[str]], references: list[Server]) -> list[tuple[str, str]]:
        """Compares the events of the commands that have just run."""
        # A node may publish after its reply. Without waiting, a surplus event would count for some later command.
        accepted, events = [server.events() for server in references], self.node.events(waits=True)
        expected = accepted[-1]
        self.note("events", accepted)
        if events in accepted:
            return []
        # Each event arrives twice, and the report names only those that one side lacks.
        one, other = (Counter(e.split(b"@")[-1] for e in each if b"keyevent" not in e) for each in (expected, events))
        text = f"only Redis {list(one - other)}, only the node {list(other - one)}"
        text += "" if one != other else f", in the order {list(other)}"
        return [(f"events of {ran[-1][0]}", f"events: {text}, after {'; '.join(map(' '.join, ran))!r}")]

    def commands(self, seed: int, count: int, context: int, only: str, has_newer: bool = False) -> None:
        source = Commands(seed, only, has_newer)
        references = self.references[:1] if has_newer else self.references
        queues: list[list[list[str]]] = [[], []]
        history: deque[str] = deque(maxlen=context)
        is_alike = False
        for number, client, words in source.steps(count):
            if not is_alike:
                self.note("clear")
                for server in (*references, self.node):
                    server.clear()
                queues = [[], []]
                history.clear()
            self.names.add(words[0])
            *expected, node = (server.run(client, words, queues[client]) for server in (*references, self.node))
            redis = expected[0]
            outcomes = [lasting(words, queues[client], reply) for reply in expected]
            self.note(seed, number, client, words, outcomes)
            # In a transaction, further differences may follow from the first.
            found = list(self.differences(words, queues[client], expected, node))[:1]
            found = found or self.order_differences(words, client, redis, node)
            # Different data would make later replies differ too.
            is_alike = not found and outcomes[0] == outcomes[-1]
            is_alike |= words[0] == "OBJECT" and not node.raw.startswith(b"+")
            ran = [*(queues[client] if words == ["EXEC"] else []), words]
            found = found or self.event_differences(ran, references)
            for name, text in found:
                self.report(name, f"seed {seed}, command {number}: {text}", list(history))
            history.append(f"{client}: {' '.join(words)!r} {redis.raw!r}")
            if redis.raw == b"+QUEUED\r\n":
                queues[client].append(words)
            elif words == ["MULTI"] and not redis.is_error:
                queues[client] = []

    def forms(self, seed: int) -> None:
        """Compares collections while they outgrow their small encodings."""
        servers = (self.references[0], self.node)
        for server in servers:
            server.clear()
        for number, words in enumerate(forms.commands(seed)):
            redis, node = (server.clients[0].call(*words) for server in servers)
            self.note(words, replies.lasting(words, redis))
            found = list(self.differences(words, [], [redis], node)) or self.order_differences(words, 0, redis, node)
            for name, text in found:
                self.report(name, f"seed {seed}, step {number} of the forms: {text}")

    def scripts(self, seed: int, count: int) -> None:
        """Runs scripts that use each name in turn, so 200 of them reach all."""
        servers = (*self.references, self.node)
        for server in servers:
            server.clear()
        source = random.Random(seed)
        names = sorted(item.text.decode() for item in servers[-2].clients[0].insist("EVAL", scripts.NAMES, 0).items)
        names += ["operators function"] * 20
        for number in range(count):
            name, kind = names[(seed * count + number) % len(names)].split()
            self.names.add(name)
            body = scripts.body(name, kind, source)
            *expected, node = (server.clients[0].call("EVAL", scripts.FRAME % body, 0) for server in servers)
            redis = expected[-1]
            self.note(body, [reply.text for reply in expected])
            if not any(scripts.agree(body, reply.text, node.text) for reply in expected):
                self.report(name, f"seed {seed}, script {number}: {body}: Redis {redis.text!r}, node {node.text!r}")


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("executable")
    parser.add_argument("--newer", help="the executable of Redis 8 or Valkey 9.1, or of a later one")
    parser.add_argument("--seed", type=int, default=1, help="the first seed")
    parser.add_argument("--seeds", type=int, default=10, help="the number of seeds")
    parser.add_argument("--commands", type=int, default=10_000, help="for each seed")
    parser.add_argument("--scripts", type=int, default=200, help="for each seed")
    parser.add_argument("--shown", type=int, default=3, help="the differences to print for each name")
    parser.add_argument("--context", type=int, default=0, help="the earlier commands to print with a difference")
    parser.add_argument("--only", default="", help="a regular expression that selects lines of patterns.txt")
    parser.add_argument("--trace", action="store_true", help="print the course, to find where two runs part")
    options = parser.parse_args()
    if missing := known.missing_from_manual():
        sys.exit(f"the manual no longer says: {missing}")
    # On a machine that stalls, the node must answer late instead of giving up.
    patience = ["--request-timeout", "3600"]
    with Cluster(options.executable, 1, store="memory", arguments=patience) as cluster, ExitStack() as stack:
        programs = [options.newer, "redis-server"] if options.newer else ["redis-server"]
        references = [Server(stack.enter_context(redis_server(name, str(cluster.folder))), stack) for name in programs]
        comparison = Comparison(references, Server(cluster.nodes[0].port, stack), options.shown, options.trace)
        for seed in range(options.seed, options.seed + options.seeds):
            comparison.commands(seed, options.commands, options.context, options.only)
            if options.newer:
                only = options.only or AROUND_NEWER
                comparison.commands(seed, options.commands // 4, options.context, only, has_newer=True)
            comparison.forms(seed)
            comparison.scripts(seed, options.scripts)
    print(
        f"{comparison.version}: "
        f"{options.seeds * options.commands} commands and {options.seeds * options.scripts} scripts "
        f"with {len(comparison.names)} names: {comparison.known} differences that the manual lists, "
        f"{comparison.unknown.total()} others{f' {dict(comparison.unknown)}' if comparison.unknown else ''}; "
        f"course {comparison.course.hexdigest()[:16]}"
    )
    return 1 if comparison.unknown else 0


if __name__ == "__main__":
    sys.exit(main())
