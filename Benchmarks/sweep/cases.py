"""Reads cases.txt, and finds the commands that it lacks."""

import shlex
from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from pathlib import Path

from harness.clients import Command, RedisClient, Reply, Word

Template = tuple[str, ...]
# The script drops the reply, so that only the command counts.
SCRIPT = ("EVAL", "redis.call(unpack(ARGV))", "0")
# FREQ needs another eviction policy, and does the same as IDLETIME. The others depend on no data.
EXEMPT = {"object|freq", "function|load", "function|delete", "function|flush"}

REPEATED = {
    "{members}": ("member:{}",),
    "{pairs}": ("member:{}", "{}"),
    "{scored}": ("{}", "member:{}"),
    "{keys}": ("key:{}",),
    "{values}": ("key:{}", "{}"),
}


@dataclass(frozen=True)
class Case:
    """A command to measure, and those that prepare each run of it."""

    data_set: str
    title: str
    preparation: tuple[Template, ...]
    command: Template
    is_bulk: bool

    @property
    def names(self) -> set[str]:
        """The names under which the command table may list the command."""
        return {self.command[0].lower(), "|".join(self.command[:2]).lower()}


def filled(template: Template, values: Mapping[str, Word]) -> Command:
    """Returns a command with values for its placeholders. Two of them are bytes, and some are many words."""
    words: list[Word] = []
    for word in template:
        if word in REPEATED:
            first = int(values["i"])
            words += [part.format(number) for number in range(first, first + 100) for part in REPEATED[word]]
        else:
            words.append(values[word[1:-1]] if word in ("{value}", "{dump}") else word.format_map(values))
    return words


def read_cases() -> Iterator[Case]:
    data_set = ""
    for line in Path(__file__).with_name("cases.txt").read_text().splitlines():
        if line.startswith("["):
            data_set = line.strip("[]")
        elif line and not line.startswith("#"):
            before, _, title = line.removeprefix("* ").rpartition(" => ")
            preparation = tuple(tuple(shlex.split(command)) for command in before.split("; ") if command)
            case = Case(data_set, title, preparation, tuple(shlex.split(title)), line.startswith("* "))
            yield case
            if case.is_bulk:
                yield replace(case, title=f"in a script: {title}", command=SCRIPT + case.command)


def data_commands(table: Sequence[Reply]) -> Iterator[str]:
    for entry in table:
        yield from data_commands(entry.items[9].items)
        categories = {category.text for category in entry.items[6].items}
        if categories & {b"@read", b"@write"}:
            yield entry.items[0].text.decode()


def missing(client: RedisClient) -> set[str]:
    """The commands of a node that read or write data, and have no case."""
    covered = set().union(*(case.names for case in read_cases()))
    return set(data_commands(client.insist("COMMAND").items)) - covered - EXEMPT
