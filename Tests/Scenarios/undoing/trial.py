"""Runs many stories at once on one node, undoes their accident, and compares the keys with those of the model.

The model is a second node, which never gets the accident's commands. Each key must end as it does there, or be
reported. A key that is reported must keep every change of other clients."""

import json
import random
import tempfile
import time
from collections import Counter, defaultdict
from collections.abc import Iterator
from contextlib import ExitStack
from dataclasses import replace
from pathlib import Path

from harness.calendars import Calendar
from harness.clients import JSON, RedisClient
from harness.cluster import Cluster
from harness.place import Place

from .side import SOON_SECONDS, Key, Side
from .story import CHOSEN, SOON, STEP_COUNT, Step, Story, administrator, preparations

# So many seeds in a row share a node, and the events that concern all of its keys.
GROUP_SIZE = 100
ABSENT = b"$-1\r\n"


def write_commands(client: RedisClient) -> set[str]:
    flags = {entry.items[0].text.decode().upper(): entry.items[2].raw for entry in client.insist("COMMAND").items}
    return {name for name in flags if b"write" in flags[name]} - {"FLUSHALL"} | {"EVAL", "EVALSHA", "FCALL", "XGROUP"}


class Trial:
    """The seeds of one group. A seed has the same story and the same events, whichever others run with it."""

    def __init__(self, executable: Path, seeds: range) -> None:
        self.executable, self.seeds = executable, seeds
        group = seeds[0] // GROUP_SIZE
        draw = random.Random(group)
        self.is_by_user = group % 3 != 2
        names = ["expiry", "backup now", "config set maxmemory 1gb", "clock correct"]
        names += ["FLUSHALL"] * (group % 2) + ["FLUSHDB"] * (group % 5 == 1)
        self.events = {name: draw.randrange(STEP_COUNT) for name in names}
        self.counts: Counter[str] = Counter()
        # For each key, its dumps since another client has last changed it.
        self.states: dict[Key, list[bytes]] = defaultdict(lambda: [ABSENT])
        # The keys that the writes of other clients have named.
        self.written: set[str] = set()

    def run(self) -> list[str]:
        """Returns the violations, each with its story."""
        with ExitStack() as stack:
            self.calendar = Calendar(Path(stack.enter_context(tempfile.TemporaryDirectory())), 0)
            environment = self.calendar.environment
            clusters = [stack.enter_context(Cluster(self.executable, 1, environment=environment)) for _ in range(2)]
            self.place = Place(clusters[0])
            self.place.start_archive()
            for cluster in clusters:
                with cluster.nodes[0].redis() as client:
                    for words in preparations():
                        client.insist(*words)
                    writes = write_commands(client)
            start = time.time_ns() // 1_000_000
            self.real, self.model = (stack.enter_context(Side(cluster.nodes[0], start)) for cluster in clusters)
            self.real.clients[1].insist(*administrator("operator"))
            self.place.environment |= {"RAFTNODE_USER": "operator", "RAFTNODE_PASSWORD": "secret"}
            self.stories = [Story(seed, writes) for seed in self.seeds]
            self.namespaces = ["default", *(story.namespace for story in self.stories)]
            return list(self.undo(self.play()))

    def play(self) -> int:
        """Runs all steps, and returns the first revision of the accident."""
        for steps in zip(*(story.before for story in self.stories), strict=True):
            for side in self.real, self.model:
                side.run(steps)
        self.note_states(self.real.keys(self.namespaces), set())
        mark = {"type": "put", "namespace": "harness", "key": "mark", "value": 1, "version": True}
        self.real.json_clients[0].insist(mark)
        version = self.real.json_clients[0].insist({**mark, "type": "get"})["data"]["version"]
        for place in range(STEP_COUNT):
            self.run_steps([story.steps[place] for story in self.stories if place in story.steps])
            for name in (name for name in self.events if self.events[name] == place):
                self.run_event(name)
        return int(version) + 1

    def run_steps(self, steps: list[Step]) -> None:
        kept = [
            replace(
                step,
                commands=[words for words in step.commands if not step.is_undone(words, self.is_by_user)],
                request=None if step.is_deploy and self.is_by_user else step.request,
            )
            for step in steps
        ]
        self.real.run(steps)
        self.model.run(kept)
        touched: set[Key] = set()
        by_others: set[Key] = set()
        for step, rest in zip(steps, kept, strict=True):
            keys = {(namespace, key) for key in step.keys for namespace in (step.namespace, "default")}
            if any("FLUSHALL" in words for words in step.commands):
                keys |= self.states.keys()
            if any("FLUSHDB" in words for words in step.commands):
                keys |= {key for key in self.states if key[0] == step.namespace}
            touched |= keys
            if rest.commands or rest.request:
                self.written |= {name for _, name in keys}
            if rest == step:
                by_others |= keys
        self.note_states(touched, by_others)

    def note_states(self, keys: set[Key], by_others: set[Key]) -> None:
        for key, dump in self.real.dumps(sorted(keys)).items():
            is_new = key in by_others and dump != self.states[key][-1]
            self.states[key] = [dump] if is_new else [*self.states[key], dump]

    def run_event(self, name: str) -> None:
        if name == "expiry":
            # A cluster's time jumps only while all of its nodes are down.
            self.real.node.kill()
            self.model.node.stop()
            self.calendar.set(SOON_SECONDS + 1)
            for side in self.real, self.model:
                side.resume()
        elif name.startswith("FLUSH"):
            self.run_steps([Step("default", is_deploy=name == "FLUSHALL", commands=[[name]])])
        else:
            self.place.run(*name.split())

    def undo(self, first: int) -> Iterator[str]:
        before = self.real.views(self.namespaces)
        choice = ["--by", "deploy"] if self.is_by_user else ["--command", ",".join(CHOSEN)]
        # A few seeds might have no change to undo, which the command refuses.
        self.real.run([Step("harness", is_deploy=True, commands=[["UNLINK", "mark"]])])
        words = ["import", self.place.address, "--undo", f"{first}-latest", *choice, "--json"]
        done = self.place.run(*words, status=(0, 1))
        report = json.loads(done.stdout)
        if report["not_imported"] or done.returncode != bool(report["left_alone"] or report["partly_undone"]):
            yield f"the undo has ended with {done.returncode}: {done.stdout}{done.stderr}"
        self.real.reclaim()
        after, wanted = self.real.views(self.namespaces), self.model.views(self.namespaces)
        alone, partly = listed(report["left_alone"]), listed(report["partly_undone"])
        dumps = self.real.dumps(sorted(partly))
        for key in sorted({*before, *after, *wanted, *alone, *partly}):
            story = self.stories[self.seeds.index(int(key[1].partition("/")[0]))]
            if key in alone:
                outcome, is_right = "left alone", after.get(key) == before.get(key)
                is_right &= key[1] in self.written or alone[key]["moved_from"] is not None
            elif key in partly:
                outcome, is_right = "partly undone", dumps[key] in self.states[key] or SOON in str(story)
            else:
                outcome = "unaffected" if after.get(key) == before.get(key) else "undone"
                is_right = after.get(key) == wanted.get(key)
            self.counts[outcome] += 1
            if not is_right:
                values = f"before the undo {before.get(key)}\nafter it {after.get(key)}\nmodel {wanted.get(key)}"
                yield f"seed {story.seed}, {choice[0]}: {key} is {outcome}\n{values}\n{story}\nevents {self.events}"
        self.place.run(*words, status=(0, 1))
        self.real.reclaim()
        again = self.real.views(self.namespaces)
        if changed := [key for key in sorted({*again, *after}) if again.get(key) != after.get(key)]:
            yield f"a second undo changes {changed}"


def listed(entries: list[JSON]) -> dict[Key, JSON]:
    return {(entry["namespace"], entry["key"]): entry for entry in entries if entry["namespace"] != "harness"}


def trials(executable: Path, seeds: range) -> Iterator[Trial]:
    for start in range(seeds.start - seeds.start % GROUP_SIZE, seeds.stop, GROUP_SIZE):
        yield Trial(executable, range(max(start, seeds.start), min(start + GROUP_SIZE, seeds.stop)))
