"""Puts each bug in classics.txt into a copy of RaftCore, lets the explorer search for it, and prints the steps that
lead to it.

Succeeds if the explorer finds every bug by the rule that it breaks, and the unchanged RaftCore breaks no rule under the
same plans. Arguments are the numbers of the bugs to try. By default, it tries all."""

import pathlib
import shutil
import subprocess
import sys

ROOT = pathlib.Path(__file__).resolve().parents[3]
COPY = ROOT / ".build" / "classics"
BUILD_SECONDS = 900
SEARCH_SECONDS = 600

PACKAGE = """// swift-tools-version:6.2
import PackageDescription

let settings: [SwiftSetting] = [
  .swiftLanguageMode(.v6), .enableUpcomingFeature("ExistentialAny"), .enableUpcomingFeature("MemberImportVisibility"),
]
let package = Package(
  name: "classics",
  targets: [
    .target(name: "RaftCore", exclude: %s, swiftSettings: settings),
    .target(name: "RaftExplorer", dependencies: ["RaftCore"], swiftSettings: settings),
    .executableTarget(name: "classics", dependencies: ["RaftExplorer"], swiftSettings: settings),
  ])
"""


def read_blocks(path, size):
    """Yields the blocks of a file. Each consists of the text after "== " and the `size - 1` lines below."""
    for block in (ROOT / path).read_text().split("\n== ")[1:]:
        lines = block.split("\n")[:size]
        if len(lines) < size or not all(lines):
            sys.exit(f"{path}: '{lines[0]}' is not a block of {size} lines")
        yield lines


def make_copy():
    """Copies the necessary files. The build directory of an earlier run stays."""
    shutil.rmtree(COPY / "Sources", ignore_errors=True)
    shutil.copytree(ROOT / "Sources/RaftCore", COPY / "Sources/RaftCore")
    shutil.copytree(ROOT / "Testing/RaftExplorer/Exploring", COPY / "Sources/RaftExplorer")
    (COPY / "Sources/classics").mkdir(parents=True)
    shutil.copy(ROOT / "Tests/Tools/explore/main.swift", COPY / "Sources/classics/main.swift")
    catalogue = '["RaftCore.docc"]' if (COPY / "Sources/RaftCore/RaftCore.docc").exists() else "[]"
    (COPY / "Package.swift").write_text(PACKAGE % catalogue)


def run(arguments, seconds):
    """Runs a command in the copy. Returns whether it succeeded in time, and its output."""
    try:
        done = subprocess.run(
            arguments, cwd=COPY, timeout=seconds, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
            errors="replace")
        return done.returncode == 0, done.stdout
    except subprocess.TimeoutExpired:
        return False, f"not done after {seconds} seconds"


def build():
    """Builds the copy in its current state."""
    is_built, text = run(["swift", "build", "--build-system", "native", "--configuration", "release", "--product", "classics"],
                         BUILD_SECONDS)
    if not is_built:
        sys.exit("\n".join([line for line in text.splitlines() if "error:" in line] or [text]))


def search(plan):
    """The explorer's results for a plan: the numbers, the broken rule, and the steps that lead there."""
    is_done, text = run([COPY / ".build/release/classics", plan], SEARCH_SECONDS)
    lines = text.splitlines() or [""]
    rule = next((line for line in lines if line.startswith("broken after ")), "")
    return is_done, lines[0], rule, [line for line in lines if line.startswith("  ")]


def check_shipped(plans):
    """Searches for broken rules in the unchanged RaftCore. Returns the number of plans that find one."""
    build()
    failures = 0
    for plan in plans:
        is_done, numbers, rule, way = search(plan)
        print(f"{'no rule broken' if is_done and not rule else 'BROKEN':15} as shipped, {plan:23} {numbers}", flush=True)
        if rule:
            print("\n".join([rule] + way))
        failures += not is_done or bool(rule)
    return failures


def check_bug(number, classic, mutant, expected):
    """Puts a bug into the copy and searches for it. Returns whether it was found."""
    title, plan, rule_expected = classic[0], classic[2], classic[3]
    _, file, old, new = mutant
    path = COPY / "Sources/RaftCore" / file
    original = path.read_text()
    if original.count(old[1:] + "\n") != 1:
        sys.exit(f"{title}: the line is {original.count(old[1:])} times in {file}")
    path.write_text(original.replace(old[1:] + "\n", new[1:] + "\n"))
    build()
    path.write_text(original)
    _, numbers, rule, way = search(plan)
    is_found = rule_expected in rule
    print(f"\n{number}. {title}")
    print(f"{'found' if is_found else 'NOT FOUND':15} plan {plan}: {numbers}")
    print("\n".join(([rule] if rule else []) + way), flush=True)
    return is_found


def main():
    numbers = {int(argument) for argument in sys.argv[1:]}
    classics = list(read_blocks("Tests/Tools/explore/classics.txt", 4))
    mutants = {block[0]: block for block in read_blocks("Tests/Tools/mutants/mutants.txt", 4)}
    chosen = [(number, classic) for number, classic in enumerate(classics, start=1) if not numbers or number in numbers]
    make_copy()
    failures = check_shipped(sorted({classic[2] for _, classic in chosen}))
    for number, classic in chosen:
        if classic[1] not in mutants:
            sys.exit(f"{classic[0]}: mutants.txt has no bug '{classic[1]}'")
        failures += not check_bug(number, classic, mutants[classic[1]], classic[3])
    print(f"\n{len(chosen)} classics, {failures} failures")
    sys.exit(1 if failures else 0)


if __name__ == "__main__":
    main()
