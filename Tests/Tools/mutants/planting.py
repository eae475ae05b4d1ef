"""Builds programs that contain all bugs behind a switch.

A function with bugs gets one copy of its body for each of them, and the variable `plantedBug` selects the copy. All
modules are optimized, and a module is compiled again only if it or one of its imports has changed."""

import collections
import functools
import hashlib
import re
import shutil
import subprocess
import sys

from .bugs import ROOT, Bug, simulated_bugs

WORK = ROOT / ".build" / "simulated-mutants"
COLLECTIONS = ROOT / ".build" / "checkouts" / "swift-collections"
FOLDERS = [ROOT / "Sources", *sorted(ROOT.glob("Sources/*")), ROOT / "Testing", COLLECTIONS / "Sources"]
SWIFTC = ["swiftc", "-O", "-wmo", "-swift-version", "6", "-suppress-warnings", f"-I{WORK}"] + [
    f"-I{path.parent}" for path in sorted(ROOT.glob("Sources/Support/*/module.modulemap"))
]
SWITCH = "nonisolated(unsafe) public var plantedBug = 0\n"
# A function, initializer, computed property or getter, up to the brace that opens its body. A parameter's default may be a closure.
DECLARATION = re.compile(
    r"^( +)(?:[@\w]+ |@inline\(\w+\) )*(?:(?:func |init\b)(?:= \{[^{}]*\}|[^{])*|var \w+: [^={\n]*|get )"
    r"\{(?!\s*(?:mutating )?get \{)", re.MULTILINE)


def enclosing_body(text, bug):
    """Returns the start and end of the body that contains a bug. It relies on the formatter's indentation."""
    if text.count(bug.old) != 1:
        sys.exit(f"the text of bug {bug.number} occurs {text.count(bug.old)} times in {bug.path}")
    for declaration in DECLARATION.finditer(text):
        start = declaration.end()
        end = text.find(f"\n{declaration[1]}}}", start) if text[start] == "\n" else text.find("}\n", start)
        if declaration.start() <= text.index(bug.old) < end:
            return start, end
    sys.exit(f"bug {bug.number} is not inside a function of {bug.path}")


def plant(text, bugs):
    """Returns the text of a file with its bugs behind the switch."""
    branches = collections.defaultdict(str)
    for bug in bugs:
        start, end = enclosing_body(text, bug)
        body = text.replace(bug.old, bug.new)[start:end + len(bug.new) - len(bug.old)]
        branches[start, end] += f" if plantedBug == {bug.number} {{{body}\n}} else"
    for (start, end), branch in sorted(branches.items(), reverse=True):
        text = f"{text[:start]}{branch} {{{text[start:end]}\n}}{text[end:]}"
    # The switch is in RaftCore. RaftSystem doesn't depend on that, and gets one of its own.
    return f"import RaftCore\n{text}" if bugs and not re.search("/Raft(Core|System)/", bugs[0].path) else text


def planted_files(bugs: list[Bug]) -> dict[str, str]:
    """Returns the files that hold the bugs, by their paths."""
    paths = {bug.path for bug in bugs}
    return {path: plant((ROOT / path).read_text(), [bug for bug in bugs if bug.path == path]) for path in paths}


def folder_of(module):
    """Returns the folder of a Swift module, or None for a module of the system."""
    return next((folder / module for folder in FOLDERS if any((folder / module).rglob("*.swift"))), None)


def flags_of(folder):
    """Returns the settings that a module needs from the manifest of its package."""
    if COLLECTIONS not in folder.parents:
        return ["-package-name", "raftnode"]
    manifest = (COLLECTIONS / "Package.swift").read_text()
    features = re.findall(r'^ *\.enableExperimentalFeature\("(\w+)"\)', manifest, re.MULTILINE)
    macros = re.findall(r'"(SwiftStdlib [\d.]+)": +"(.*)"', manifest)
    features += [f"AvailabilityMacro={name}: {value}" for name, value in macros]
    return ["-package-name", "collections"] + [part for name in features for part in ("-enable-experimental-feature", name)]


def compile_if_changed(name, texts, flags, imports):
    """Compiles files unless the last result is still valid. Returns a fingerprint of all inputs."""
    version = subprocess.run(["swiftc", "--version"], capture_output=True, check=True).stdout
    fingerprint = hashlib.sha256(repr([version, SWIFTC, flags, texts, imports]).encode()).hexdigest()
    folder = WORK / "sources" / name
    stamp = folder / "fingerprint"
    if not stamp.exists() or stamp.read_text() != fingerprint:
        print(f"compiling {name}", file=sys.stderr, flush=True)
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        for file, text in texts.items():
            (folder / file).write_text(text)
        if subprocess.run([*SWIFTC, "-module-name", name, *flags, *texts], cwd=folder).returncode != 0:
            sys.exit(f"{name} does not compile; its sources are in {folder}")
        stamp.write_text(fingerprint)
    return fingerprint


def build_imports(name, texts):
    """Builds the modules that the files import, directly or not. Returns their fingerprints by name."""
    imported = re.findall(r"^(?:[@\w]+ )*import (\w+)$", "\n".join(texts.values()), re.MULTILINE)
    modules = filter(folder_of, sorted(set(imported) - {name}))
    return {built: fingerprint for module in modules for built, fingerprint in build_module(module).items()}


@functools.cache
def build_module(module):
    """Builds a module and its imports. Returns their fingerprints by name."""
    folder, bugs = folder_of(module), simulated_bugs()
    texts = {
        path.name: plant(path.read_text(), [bug for bug in bugs if ROOT / bug.path == path])
        for path in sorted(folder.rglob("*.swift"))
    }
    if module == "RaftCore":
        texts["PlantedBug.swift"] = SWITCH
    imports = build_imports(module, texts)
    flags = flags_of(folder) + [
        "-parse-as-library", "-c", "-o", f"{WORK / module}.o", "-emit-module-path", f"{WORK / module}.swiftmodule",
        "-no-emit-module-separately-wmo", "-Xfrontend", "-enable-default-cmo",
    ]
    return {**imports, module: compile_if_changed(module, texts, flags, imports)}


@functools.cache
def build_program(name, text):
    """Builds a program from the text of its main file. Returns its path."""
    if not COLLECTIONS.exists():
        subprocess.run(["swift", "package", "resolve"], cwd=ROOT, stdout=sys.stderr, check=True)
    texts = {"main.swift": text}
    imports = build_imports(name, texts)
    objects = [f"{WORK / module}.o" for module in imports]
    compile_if_changed(name, texts, ["-package-name", "raftnode", "-o", str(WORK / name), *objects], imports)
    return WORK / name
