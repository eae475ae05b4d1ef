"""Reads the bugs, and builds programs that contain all of them behind a switch.

A function with bugs gets one copy of its body for each of them, and the variable `plantedBug` selects the copy. All
modules are optimized, and a module is compiled again only if it or one of its imports has changed."""

import collections
import functools
import hashlib
import os
import pathlib
import re
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[2]
WORK = ROOT / ".build" / "simulated-mutants"
COLLECTIONS = ROOT / ".build" / "checkouts" / "swift-collections"
FOLDERS = [ROOT / "Sources", ROOT / "Sources/Support", ROOT / "Testing", COLLECTIONS / "Sources"]
SWIFTC = ["swiftc", "-O", "-wmo", "-swift-version", "6", "-suppress-warnings", f"-I{WORK}"] + [
    f"-I{path.parent}" for path in sorted(ROOT.glob("Sources/Support/*/module.modulemap"))
]
SWITCH = "nonisolated(unsafe) public var plantedBug = 0\n"
ENVIRONMENT_SWITCH = """import RaftSystem

@usableFromInline let plantedBug = getenv("PLANTED_BUG").flatMap { Int(String(cString: $0)) } ?? 0
"""
# A function, initializer, computed property or getter, up to the brace that opens its body.
DECLARATION = re.compile(
    r"^( +)(?:[@\w]+ )*(?:(?:func |init\b)[^{]*|var \w+: [^={\n]*|get )\{(?!\s*(?:mutating )?get \{)", re.MULTILINE)

Bug = collections.namedtuple("Bug", "number title path old new excuse")


def read_bugs(lists=(("mutants.txt", "RaftCore/"), ("replica.txt", ""))):
    """Returns the bugs that aren't marked as harmless, numbered from 1. Each list comes with the prefix of its paths."""
    bugs = []
    for name, prefix in lists:
        for block in (ROOT / "Scripts/mutants" / name).read_text().split("\n== ")[1:]:
            title, file, *lines = block.split("\n")
            if any(line.startswith("harmless: ") for line in lines):
                continue
            old, new, excuse = (
                [line[len(mark):] for line in lines if line.startswith(mark)] for mark in ["-", "+", "not simulated: "])
            if not old or not new:
                sys.exit(f"'{title}' needs a title, a file, lines to remove and lines to insert")
            bugs.append(Bug(len(bugs) + 1, title, prefix + file, "\n".join(old), "\n".join(new), " ".join(excuse)))
    return bugs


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
    return f"import RaftCore\n{text}" if bugs else text


def planted_files(folder, bugs):
    """Returns the files of a copy of the package that hold the bugs, by their paths. PLANTED_BUG selects a bug."""
    files = {}
    for file in {bug.path for bug in bugs}:
        name = os.path.normpath(f"{folder}/{file}")
        text = files.get(name) or (ROOT / name).read_text()
        files[name] = plant(text, [bug for bug in bugs if bug.path == file])
        files["/".join([*name.split("/")[:2], "PlantedBug.swift"])] = ENVIRONMENT_SWITCH
    return files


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
    folder, bugs = folder_of(module), read_bugs()
    texts = {
        path.name: plant(path.read_text(), [bug for bug in bugs if ROOT / "Sources" / bug.path == path])
        for path in sorted(folder.rglob("*.swift"))
    }
    if module == "RaftCore":
        texts["PlantedBug.swift"] = SWITCH
    if module == "RaftServer":
        # SwiftPM would generate this file.
        files = [path for path in sorted((folder / "Operations/Page").iterdir()) if path.suffix != ".swift"]
        arrays = [f"static let {path.name.replace('.', '_')}: [UInt8] = {list(path.read_bytes())}" for path in files]
        texts["PackageResources.swift"] = "\n".join(["struct PackageResources {", *arrays, "}"])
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
