"""Generated paths and edits give the results of an independent implementation of JSONPath (RFC 9535).

The paths stay within what the RFC and Redis agree on. DOCUMENT_SEED and DOCUMENT_COUNT choose other and more cases.
"""

import copy
import json
import os
import random

import jsonpath_rfc9535
from harness.cluster import Cluster

SEED = int(os.environ.get("DOCUMENT_SEED", "1"))
COUNT = int(os.environ.get("DOCUMENT_COUNT", "1500"))
NAMES = ["a", "b", "c", "é", 'x "],']
SCALARS = [0, 1, 2, -3, 2.5, 1.0, True, False, None, "", "a", "ab", "bca", 'q\\"\n[', "é"]
PATTERNS = ["a", "b+c", "(a|é)b?", "[^a-b]", "a{2}", ".c."]


def text(value):
    return json.dumps(value, ensure_ascii=False, separators=(",", ":"))


class Generator(random.Random):
    def value(self, depth):
        kind = self.random()
        if depth == 0 or kind < 0.15:
            return self.choice(SCALARS)
        if kind < 0.55:
            return [self.value(self.randrange(depth)) for _ in range(self.randrange(5))]
        return {name: self.value(depth - 1) for name in self.sample(NAMES, self.randrange(5))}

    def condition(self, depth):
        """Returns a filter for Redis, and the same for the RFC."""
        operand = self.choice(["@", "@", "@.a", "@.b", "@[0]", "@[-1]", "@.a.b", "$.a"])
        kind = self.randrange(6 if depth else 4)
        if kind == 0:
            pattern = text(self.choice(PATTERNS))
            return f"{operand} =~ {pattern}", f"search({operand}, {pattern})"
        if kind >= 4:
            joint, parts = self.choice([" && ", "||"]), [self.condition(depth - 1) for _ in range(2)]
            form = self.choice(["({})", "{}"])
            return tuple(form.format(joint.join(each)) for each in zip(*parts, strict=True))
        same = {
            1: self.choice(["@.a", "@[1]", "@..b", "@[?(@ == 1)]"]),
            2: f"{operand} {self.choice(['==', '!='])} {text(self.choice(SCALARS[:13]))}",
            3: f"{operand}{self.choice(['<', '<=', '>', '>='])}{text(self.choice([0, 1, 2.5, -1, 'ab']))}",
        }[kind]
        return same, same

    def step(self):
        dots = self.choice(["", "", ".."])
        if self.random() < 0.25:
            return tuple(f"{dots}[?({each})]" for each in self.condition(2))
        bounds = [self.choice(["", "", "0", "1", "3", "-1", "-2", "-9", "9"]) for _ in range(2)]
        step = self.choice(
            [
                (dots or ".") + self.choice(["a", "b", "é", "*", "*"]),
                (dots or ".") + self.choice(["a", "b", "c", "*"]),
                f"{dots}[*]",
                f"{dots}[{','.join(text(name) for name in self.choices(NAMES, k=self.randint(1, 3)))}]",
                f"{dots}[{','.join(self.choices(['0', '1', '2', '-1'], k=self.randint(1, 2)))}]",
                f"{dots}[{':'.join(bounds)}{self.choice(['', ':', ':2'])}]",
            ]
        )
        return step, step

    def path(self):
        steps = [self.step() for _ in range(self.choice([1, 1, 2, 2, 3]))]
        return ["$" + "".join(each) for each in zip(*steps, strict=True)]


def merged(target, patch):
    if not isinstance(patch, dict):
        return copy.deepcopy(patch)
    result = dict(target) if isinstance(target, dict) else {}
    for name, value in patch.items():
        if value is None:
            result.pop(name, None)
        else:
            result[name] = merged(result.get(name), value)
    return result


def is_number(value):
    return type(value) in (int, float)


def edits(argument):
    """Returns for each command its further arguments, and what it makes of a value."""

    def of_lists(change):
        return lambda value: change(value) if isinstance(value, list) else value

    return {
        "SET": ([text(argument)], lambda _: copy.deepcopy(argument)),
        "MERGE": ([text(argument)], lambda value: merged(value, argument)),
        "NUMINCRBY": (["2"], lambda value: value + 2 if is_number(value) else value),
        "NUMMULTBY": (["0.1"], lambda value: value * 0.1 if is_number(value) else value),
        "TOGGLE": ([], lambda value: not value if isinstance(value, bool) else value),
        "STRAPPEND": (['"\\u00e9"'], lambda value: value + "é" if isinstance(value, str) else value),
        "ARRAPPEND": ([text(argument), "1"], of_lists(lambda value: [*value, argument, 1])),
        "ARRINSERT": (["0", text(argument)], of_lists(lambda value: [argument, *value])),
        "ARRPOP": ([], of_lists(lambda value: value[:-1])),
        "ARRTRIM": (["1", "2"], of_lists(lambda value: value[1:3] if len(value) > 1 else [])),
        "CLEAR": ([], lambda v: type(v)() if isinstance(v, list | dict) else 0 if is_number(v) and v else v),
        "DEL": ([], None),
    }


def edited(value, change, places, place=()):
    """Returns a value after its changes, the inner ones first. Without a function, the places are removed."""
    if isinstance(value, list | dict):
        items = value.items() if isinstance(value, dict) else enumerate(value)
        kept = {
            key: edited(item, change, places, (*place, key))
            for key, item in items
            if change or (*place, key) not in places
        }
        value = kept if isinstance(value, dict) else list(kept.values())
    for _ in range(places.count(place)):
        value = change(value)
    return value


def test_paths_and_edits_agree_with_another_implementation(raftnode):
    draw, changed = Generator(SEED), dict.fromkeys(edits(None), 0)
    with Cluster(raftnode, 1, store="memory") as cluster, cluster.nodes[0].redis() as client:
        for _ in range(COUNT):
            document, (path, standard) = {name: draw.value(3) for name in draw.sample(NAMES, 4)}, draw.path()
            nodes = jsonpath_rfc9535.find(standard, document)
            name, (arguments, change) = draw.choice(list(edits(draw.value(2)).items()))
            commands = [["JSON.SET", "d", "$", json.dumps(document, indent=1)], ["JSON.GET", "d", path]]
            if nodes:
                commands += [[f"JSON.{name}", "d", path, *arguments], ["GET", "d"]]
            replies = client.pipeline(commands)
            assert replies[1].text.decode() == text([node.value for node in nodes]), commands
            if nodes:
                expected = edited(document, change, [place_of(node, document) for node in nodes])
                assert not replies[2].is_error, (commands, replies[2])
                # A key goes with its last member.
                stored = "-1" if name == "DEL" and not expected else text(expected)
                assert replies[3].text.decode() == stored, commands
                changed[name] += stored != text(document)
    assert min(changed.values()) >= COUNT // 500, changed


def place_of(node, value):
    """Returns the names and indices that lead to a node, with none that counts from the end."""
    place = []
    for key in node.location:
        place.append(key % len(value) if isinstance(key, int) else key)
        value = value[key]
    return tuple(place)
