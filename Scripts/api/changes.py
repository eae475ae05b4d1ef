"""The differences between the lines of a release and today's that break a program."""

import re


def of_module(released: set[str], current: set[str]) -> list[str]:
    released, current = with_new_names(released, current)
    released, current = with_inherited(released), with_inherited(current)
    return [f"gone: {line}" for line in sorted(released - current)] + breaking_additions(released, current)


def of_program(released: set[str], current: set[str]) -> list[str]:
    demands = [line for line in sorted(current - released) if ": needs " in line]
    return [f"gone: {line}" for line in sorted(released - current) if ": needs " not in line] + [
        f"newly required: {line}" for line in demands if f"{line.partition(': ')[0]}: command" in released
    ]


def with_new_names(released: set[str], current: set[str]) -> tuple[set[str], set[str]]:
    """Replaces the old name of each type that was renamed, and left an alias behind."""
    for line in sorted(current - released):
        if alias := re.fullmatch(r"-: typealias (\w+) = (\w+)", line):
            old, new = re.compile(rf"(?<![\w.]){alias[1]}\b"), alias[2]
            if any(re.match(rf"-: (struct|enum|class|protocol) {alias[1]}\b", each) for each in released):
                released, current = ({old.sub(new, each) for each in lines} for lines in (released, current))
    return released, current


def with_inherited(lines: set[str]) -> set[str]:
    """Gives each protocol the requirements of those that it refines, so that a requirement can move there."""
    protocols = declared("protocol", lines)
    result = set()
    for line in lines:
        # The lines `conforms to` name the refined protocols.
        if head := re.fullmatch(r"(\S+: protocol \S+) : (.*?)( where .*)?", line):
            line = head[1] + " : AnyObject" * ("AnyObject" in head[2]) + (head[3] or "")
        owner, _, base = line.partition(": conforms to ")
        if owner in protocols and base in protocols:
            prefixes = (f"{base}: requires ", f"{base}: has a default for ")
            result |= {owner + each.removeprefix(base) for each in lines if each.startswith(prefixes)}
        result.add(line)
    return result


def breaking_additions(released: set[str], current: set[str]) -> list[str]:
    """The new cases of released enums, and the new requirements without a default of released protocols."""
    enums, protocols = declared("enum", released), declared("protocol", released)
    listed = declared("protocol", current)
    faults = []
    for line in sorted(current - released):
        owner, _, text = line.partition(": ")
        kind, _, rest = text.replace("conforms to ", "refines ").partition(" ")
        if owner in enums and kind == "case":
            faults.append(f"new case of a released enum: {line}")
        elif owner in protocols and (
            (kind == "requires" and f"{owner}: has a default for {rest}" not in current)
            or (kind == "refines" and rest not in listed)
        ):
            faults.append(f"new requirement without a default: {line}")
    return faults


def declared(kind: str, lines: set[str]) -> set[str]:
    """The full names of the types of a kind."""
    matches = (re.match(rf"(\S+): (?:@\w+ )*{kind} (\w+)", line) for line in lines)
    return {f"{match[1]}.{match[2]}".removeprefix("-.") for match in matches if match}


def unexcused(faults: list[str], exceptions: str) -> list[str]:
    """The faults that a release's file of exceptions doesn't list, and the exceptions that are no longer needed."""
    excused = {line for line in exceptions.splitlines() if line and not line.startswith("#")}
    needless = [f"needless exception: {line}" for line in sorted(excused - set(faults))]
    return [fault for fault in faults if fault not in excused] + needless
