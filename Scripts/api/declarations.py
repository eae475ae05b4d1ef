"""The public declarations of a built Swift module as lines of text.

A line is `Owner: declaration`, where the owner of a top-level declaration is `-`. It leaves out what can change without
harm: the inner names of parameters, the values of defaults, and whether a property is stored.
"""

import json
import pathlib
import re
import subprocess
import tempfile
from typing import Any

Node = dict[str, Any]

# The compiler derives these from the declaration of the type.
IMPLICIT_CONFORMANCES = {"Copyable", "Escapable", "SendableMetatype", "BitwiseCopyable"}
HARMLESS_WORDS = re.compile(r"(?:@discardableResult|@inlinable|@frozen|indirect|convenience|lazy|final|weak) ")


def symbol_graphs(module: str, options: list[str], level: str) -> list[Node]:
    """The graph of a module, and one for each other module that it extends."""
    with tempfile.TemporaryDirectory() as folder:
        command = ["swift-symbolgraph-extract", "-module-name", module, "-minimum-access-level", level]
        command += ["-skip-synthesized-members", "-emit-extension-block-symbols", "-output-dir", folder, *options]
        result = subprocess.run(command, capture_output=True, text=True, check=False)
        if result.returncode != 0:
            reason = (result.stderr + result.stdout).partition("\n")[0]
            raise SystemExit(f"cannot read the module {module}: {reason}")
        return [json.loads(path.read_text()) for path in sorted(pathlib.Path(folder).iterdir())]


def graphs_of(module: str, options: list[str]) -> list[Node]:
    """The graphs with all public symbols of a module. `options` tell the compiler where it is."""
    # Declarations that are hidden from the documentation are public, but appear only at a lower level.
    return symbol_graphs(module, options, "package")


def of_graphs(graphs: list[Node]) -> set[str]:
    """The lines of the public symbols in these graphs."""
    everything = {symbol["identifier"]["precise"]: symbol for graph in graphs for symbol in graph["symbols"]}
    symbols = {key: symbol for key, symbol in everything.items() if symbol["accessLevel"] in ("public", "open")}
    relations = [relation for graph in graphs for relation in graph["relationships"]]
    required = {relation["source"] for relation in relations if relation["kind"] == "requirementOf"}
    # A default in a constrained extension leaves other conforming types without one.
    with_default = {
        relation["target"]
        for relation in relations
        if relation["kind"] == "defaultImplementationOf"
        and relation["source"] in symbols
        and not constraints(symbols[relation["source"]], {})
    }
    by_path = {".".join(each["pathComponents"]): each for each in symbols.values() if spellings(each)}
    lines: set[str] = set()
    for key, symbol in symbols.items():
        owner = ".".join(symbol["pathComponents"][:-1]) or "-"
        for text in spellings(symbol):
            if key not in required:
                lines.add(f"{owner}: {text}{constraints(symbol, by_path.get(owner, {}))}")
                continue
            name, has_type, _ = text.partition(" = ") if text.startswith("associatedtype ") else (text, "", "")
            lines.add(f"{owner}: requires {name}")
            if has_type or key in with_default:
                lines.add(f"{owner}: has a default for {name}")
    for relation in relations:
        if relation["kind"] == "conformsTo" and relation["source"] in symbols:
            lines |= conformance(relation, symbols[relation["source"]], everything)
    return lines


def conformance(relation: Node, source: Node, symbols: dict[str, Node]) -> set[str]:
    target = symbols.get(relation["target"])
    if target and target["accessLevel"] != "public":
        return set()
    name = target["pathComponents"][-1] if target else relation.get("targetFallback", "").rpartition(".")[2]
    if not name or name in IMPLICIT_CONFORMANCES:
        return set()
    owner = source if spellings(source) else {}
    # If other conformances imply `Sendable`, the graph shows the conditions of any one of them.
    conditions = "" if name == "Sendable" else clause(relation.get("swiftConstraints", []), owner)
    return {f"{'.'.join(source['pathComponents'])}: conforms to {name}{conditions}"}


def constraints(symbol: Node, owner: Node) -> str:
    """The conditions of the extension that holds a symbol."""
    return clause(symbol.get("swiftExtension", {}).get("constraints", []), owner)


def clause(conditions: list[Node], owner: Node) -> str:
    """The conditions beyond those of the type itself, so that a member can move from its body to an extension."""
    own = owner.get("swiftGenerics", {}).get("constraints", [])
    signs = {"sameType": "=="}
    parts = {f"{each['lhs']} {signs.get(each['kind'], ':')} {each['rhs']}" for each in conditions if each not in own}
    return f" [where {', '.join(sorted(parts))}]" if parts else ""


def spellings(symbol: Node) -> list[str]:
    """The declaration of a symbol. A property or subscript has a second one if it can be set."""
    if symbol["kind"]["identifier"] == "swift.extension":
        return []
    text, previous = "", ""
    for fragment in symbol["declarationFragments"]:
        if fragment["kind"] != "internalParam":
            text += fragment["spelling"]
        else:
            text = text.rstrip() if previous == "externalParam" else text + "_"
        previous = fragment["kind"] if fragment["spelling"].strip() else previous
    text = HARMLESS_WORDS.sub("", without_default_values(" ".join(text.split())))
    if not re.search(r"\.(property|subscript|var)$", symbol["kind"]["identifier"]):
        return [text]
    text, _, accessors = text.partition(" { ")
    is_settable = "set" in accessors.split() if accessors else not re.search(r"\blet ", text)
    effects = "".join(f" {word}" for word in accessors.split() if word not in ("get", "set", "}"))
    text = re.sub(r"\blet ", "var ", text, count=1)
    return [text + (f" {{{effects} }}" if effects else "")] + [f"{text} {{ set }}"] * is_settable


def without_default_values(text: str) -> str:
    """Replaces the default value of each parameter with `default`."""
    result, depth, skipping_at = "", 0, None
    for token in re.findall(r'"(?:\\.|[^"\\])*"| = |.', text):
        if skipping_at == depth and token in (",", ")"):
            skipping_at = None
        depth += (token in ("(", "[", "{")) - (token in (")", "]", "}"))
        if skipping_at is None and token == " = " and depth > 0:
            result, skipping_at = result + " = default", depth
        elif skipping_at is None:
            result += token
    return result
