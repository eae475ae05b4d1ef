"""Runs the same commands on all servers, and compares their replies, data and events."""

import random
from collections import Counter, deque
from collections.abc import Iterator, Sequence

from harness.clients import Reply

from . import chance, forms, replies, scripts, state
from .commands import ComparedCommands
from .findings import Findings
from .servers import Recorded, Server
from .stopwatch import Stopwatch

# The name under which a difference is counted, and its report.
Difference = tuple[str, str]
# After so many commands, the data is cleared. One stall of the machine would otherwise widen the tolerance for good.
ROUND = 1_000


class Judge:
    def __init__(self, references: list[Server], node: Server, findings: Findings) -> None:
        """The node may answer like any of the references. The last one is the oldest."""
        self.references, self.node, self.findings = references, node, findings
        self.servers = [*references, node]
        self.clear()

    def clear(self) -> None:
        self.findings.note("clear")
        self.watch = Stopwatch()
        for server in self.servers:
            server.clear()
        self.queues: list[list[list[str]]] = [[], []]
        self.references_agree = True

    def differences(
        self, words: list[str], expected: Sequence[Reply], node: Reply, queue: Sequence[list[str]] = ()
    ) -> Iterator[Difference]:
        """Yields each command whose reply is none of the expected ones."""
        slack = self.watch.slack()
        whole = [reply for reply in expected if len(reply.items) == len(node.items) == len(queue) > 0]
        if words == ["EXEC"] and whole:
            self.references_agree &= len(whole) == len(expected)
            for place, queued in enumerate(queue):
                yield from self.differences(queued, [reply.items[place] for reply in whole], node.items[place])
            return
        self.references_agree &= replies.agree(words, expected[-1], expected[0], slack)
        if not any(replies.agree(words, reply, node, slack) for reply in expected):
            yield words[0], replies.contrast(words, expected[-1], node, slack)

    def run(self, client: int, words: list[str], is_lower: bool = False) -> tuple[list[Reply], list[Difference]]:
        """Returns the replies of all servers to a command, and how they differ."""
        queue = self.queues[client]
        answers = [server.choices.masked(words, queue, server.call(client, words, is_lower)) for server in self.servers]
        *expected, node = answers
        redis = expected[0]
        parts = zip(queue, redis.items, strict=False) if words == ["EXEC"] and redis.items else [(words, redis)]
        self.findings.note(client, words, [replies.essence(*part) for part in parts])
        # In a transaction, further differences may follow from the first.
        found = list(self.differences(words, expected, node, queue))[:1]
        if not found and node.items and node not in expected and self.references[-1].has_order(words, client):
            found = [(f"order of {words[0]}", f"order of {replies.contrast(words, redis, node, 0)}")]
        if redis.raw == b"+QUEUED\r\n":
            queue.append(words)
        elif words in (["EXEC"], ["MULTI"]) and not redis.is_error:
            self.queues[client] = []
        return answers, found

    def effects(self, ran: list[list[str]]) -> list[Difference]:
        """Compares the keys and the events of the commands that have just run."""
        reads = self.references[0].state_reads(state.keys_of(ran))
        self.watch.lap()
        for server in self.servers:
            # A node may publish after its reply. Without the mark, a surplus event would count for some later command.
            server.ask([["PUBLISH", "end", ""], *reads])
        states = [server.answers() for server in self.servers]
        *accepted, events = (server.events() for server in self.servers)
        self.findings.note("events", accepted)
        found = list(self.state_differences(reads, states)) if len(set(states)) > 1 else []
        if events not in accepted and not found:
            found = [("events", event_difference(accepted[-1], events))]
        cause = "; ".join(map(" ".join, ran))
        return [(f"{name} after {ran[-1][0]}", f"{text}, after {cause!r}") for name, text in found]

    def state_differences(self, reads: list[list[str]], states: list[bytes]) -> Iterator[Difference]:
        sources = [Recorded(content) for content in states]
        rows = [[source.read() for source in sources] for _ in range(len(reads) + 2)][1:]
        for words, (*expected, node), following in zip(reads, rows, rows[1:], strict=False):
            # Redis says `listpackex` after a mere attempt. Reporting that here would clear the data all the time.
            if words[0] == "OBJECT" and (expected[-1].text, node.text) == (b"listpackex", b"listpack"):
                continue
            found = list(self.differences(words, expected, node))
            # The read after the members is that of their encoding.
            is_ordered = words[0] in replies.ORDERED_IN and all(reply.text in replies.SMALL for reply in following)
            if not found and is_ordered and node not in expected:
                found = [("order", f"order of {replies.contrast(words, expected[-1], node, 0)}")]
            yield from found

    def exchange(self, client: int, key: str, dumps: list[Reply]) -> list[Difference]:
        """Lets the references restore the node's dump, and the node that of Redis."""
        words = ["RESTORE", state.RESTORED, "0"]
        *expected, node = (
            server.observer.call(*server.spelled(words), dumps[-2 if server is self.node else -1].text, "REPLACE")
            for server in self.servers
        )
        encoding = self.node.call(client, ["OBJECT", "ENCODING", key]).text.decode()
        found = list(self.differences([*words, f"<{encoding}>"], expected, node)) or self.effects([words])
        # The dump of a hash table has its order, even if the restored value is small.
        return [each for each in found if encoding != "hashtable" or "order of " not in each[1]]

    def step(self, client: int, command: list[str], is_lower: bool, history: deque[str]) -> list[Difference]:
        ran = list(self.queues[client]) if command == ["EXEC"] else []
        for words in chance.surrounded(command):
            answers, found = self.run(client, words, is_lower)
            if found:
                return found
            history.append(f"{client}: {' '.join(words)!r} {answers[0].raw!r}")
        found = self.effects([*ran, command])
        has_dumps = command[0] == "DUMP" and all(reply.raw[:1] == b"$" and reply.text != b"-1" for reply in answers)
        return found or (self.exchange(client, command[1], answers) if has_dumps else [])

    def commands(
        self,
        seed: int,
        count: int,
        context: int,
        only: str,
        has_newer: bool = False,
        kind: type[ComparedCommands] = ComparedCommands,
    ) -> None:
        source = kind(seed, only, has_newer)
        history: deque[str] = deque(maxlen=context)
        for number in range(count):
            words = next(filter(self.node.takes, (source.next() for _ in range(1_000))), None)
            if words is None:
                raise SystemExit(f"a Cluster client can send none of the commands that {only!r} selects")
            self.findings.names.add(words[0])
            found = self.step(source.random.randrange(2), words, source.random.random() < 0.1, history)
            for name, text in found:
                self.findings.report(name, f"seed {seed}, command {number}: {text}", history)
            # Different data would make later replies differ too.
            if found or not self.references_agree or (number + 1) % ROUND == 0:
                self.clear()
                history.clear()

    def forms(self, seed: int) -> None:
        """Compares collections while they outgrow their small encodings."""
        for number, words in enumerate(forms.commands(seed)):
            for name, text in self.run(seed % 2, words)[1]:
                self.findings.report(name, f"seed {seed}, step {number} of the forms: {text}")

    def scripts(self, seed: int, count: int) -> None:
        """Runs scripts that use each name in turn, so 200 of them reach all."""
        source = random.Random(seed)
        listed = self.references[-1].observer.insist("EVAL", scripts.NAMES, 0)
        names = sorted(item.text.decode() for item in listed.items) + ["operators function"] * 20
        for number in range(count):
            name, kind = names[(seed * count + number) % len(names)].split()
            self.findings.names.add(name)
            body = scripts.body(name, kind, source)
            *expected, node = (server.call(0, ["EVAL", scripts.FRAME % body, "0"]).text for server in self.servers)
            self.findings.note(body, expected)
            if not any(scripts.agree(body, text, node) for text in expected):
                report = f"seed {seed}, script {number}: {body}: Redis {expected[-1]!r}, node {node!r}"
                self.findings.report(name, report)


def event_difference(redis: list[bytes], node: list[bytes]) -> str:
    """Each event arrives twice, and the report names only those that one side lacks."""
    one, other = (Counter(e.split(b"@")[-1] for e in each if b"keyevent" not in e) for each in (redis, node))
    order = f", in the order {list(other)}" if one == other else ""
    return f"events: only Redis {list(one - other)}, only the node {list(other - one)}{order}"
