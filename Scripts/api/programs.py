"""Type-checks the examples and guides of the previous release against today's modules, from outside the package."""

import itertools
import json
import os
import re
import subprocess
import textwrap
from collections.abc import Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from harness.releases import ROOT

from .modules import search_options
from .release import Break, user_pages

# The articles of RaftCore quote this file, and most other guides quote an example.
CORE_EXAMPLES = Path("Tests/RaftCoreTests/DocumentationExamples.swift")
CONTEXT = Path(__file__).with_name("GuideContext.swift")
APP_IMPORT = "@testable import App\n"


def names_in(message: str, line: str) -> frozenset[str]:
    """The declarations that an error quotes, or else the calls and members in its line.

    An access level and the type that lacks a member don't count, because each would excuse many other breaks."""
    message = re.sub(r"'\w+' protection level|(?<!find )type '[^']*'( \(aka '[^']*'\))?", "", message)
    quoted = " ".join(re.findall(r"'([^']+)'", message))
    return frozenset(re.findall(r"[A-Za-z]\w*", quoted) or re.findall(r"\w+(?=\()|(?<=\.)\w+", line))


def compiler_errors(release: Path, files: Sequence[Path], options: Sequence[str]) -> list[Break]:
    command = ["swiftc", "-swift-version", "6", "-diagnostic-style", "llvm", "-suppress-warnings", *options]
    command += [str(file.relative_to(release)) for file in files]
    result = subprocess.run(command, cwd=release, capture_output=True, text=True, check=False)
    errors = re.findall(r"^(.*\berror: (.*))\n(?=(.*))", result.stderr, re.MULTILINE)
    if result.returncode and not errors:
        return [Break(result.stderr, frozenset())]
    return [Break(text, names_in(message, line)) for text, message, line in errors]


def examples(release: Path) -> Iterator[list[Path]]:
    """The files of each example that needs no other package."""
    for main in sorted(release.glob("Examples/**/main.swift")):
        if "Sources" not in main.relative_to(release).parts:
            yield sorted(main.parent.glob("*.swift"))
    yield [release / CORE_EXAMPLES]


def without_spaces(code: str) -> str:
    return "".join(code.split())


def guides(release: Path) -> Iterator[list[Path]]:
    """Writes a program for each block of code that quotes no example, and returns its files."""
    sources = [*release.glob("Examples/**/*.swift"), release / CORE_EXAMPLES]
    quotable = without_spaces("".join(path.read_text() for path in sources))
    for page, text in user_pages(release).items():
        blocks = re.findall(r"```swift\n(.*?)```", text, re.DOTALL)
        for number, block in enumerate(blocks, 1):
            # `missing_products` covers the manifests.
            if without_spaces(block) in quotable or ".product(" in block:
                continue
            if APP_IMPORT in block:
                files = {"main.swift": blocks[0], "Block.swift": block.replace(APP_IMPORT, "")}
            elif block.startswith("@Test"):
                files = {"Block.swift": CONTEXT.read_text() + block}
            else:
                body = textwrap.indent(block, "  ")
                files = {"Block.swift": f"{CONTEXT.read_text()}func block() async throws {{\n{body}}}\n"}
            folder = release / f"{page}-{number}"
            folder.mkdir(exist_ok=True)
            for name, code in files.items():
                (folder / name).write_text(code)
            yield [folder / name for name in files]


def missing_products(release: Path) -> list[Break]:
    """The products that a page or the manifest of an example names, and that today's package lacks."""
    shown = "".join([*user_pages(release).values(), *map(Path.read_text, release.glob("Examples/*/Package.swift"))])
    old, new = (
        set(re.findall(r'\.(?:library|executable)\(\s*name: "(\w+)"', (root / "Package.swift").read_text()))
        for root in (release, ROOT)
    )
    return [Break(f"the product {name} is gone", frozenset([name])) for name in old - new if name in shown]


def breaks(release: Path) -> list[Break]:
    options = ["-typecheck", "-module-name", "App", "-enable-upcoming-feature", "MemberImportVisibility"]
    options += search_options()
    programs = [*examples(release), *guides(release)]
    with ThreadPoolExecutor(os.cpu_count()) as pool:
        errors = pool.map(lambda files: compiler_errors(release, files, options), programs)
        return [*itertools.chain(*errors), *missing_products(release)]


def package_breaks(release: Path, name: str, build: Path) -> list[Break]:
    """The errors of an example that needs other packages. `build` is the debug build of today's version of it."""
    commands = json.loads((build / "description.json").read_text())["swiftCommands"].values()
    words = next(command["otherArguments"] for command in commands if command["moduleName"] == name)
    options = ["-I", ".", "-I", str(build / "Modules"), "-module-cache-path", str(build / "ModuleCache")]
    options += [word for pair in itertools.pairwise(words) if pair[0] == "-Xcc" for word in pair]
    targets: dict[str, list[Path]] = {}
    for file in sorted(release.glob(f"Examples/{name}/*/**/*.swift")):
        targets.setdefault(name if file.parent.name == "Sources" else file.parent.name, []).append(file)
    if not targets:
        raise SystemExit(f"the previous release has no package Examples/{name}")
    found = []
    # The program imports the libraries, and the tests import both.
    for module in sorted(targets, key=lambda target: (target == "Tests", target == name)):
        action = ["-emit-module", "-wmo", "-enable-testing", "-module-name", module]
        if not any(file.name == "main.swift" for file in targets[module]):
            action.append("-parse-as-library")
        found += compiler_errors(release, targets[module], action + options)
    return found
