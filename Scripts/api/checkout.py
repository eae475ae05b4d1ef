"""A copy of the repository with a debug build: today's, or that of a release."""

import functools
import json
import pathlib
import re
import subprocess

from . import declarations


class Checkout:
    def __init__(self, root: pathlib.Path) -> None:
        self.root = root.resolve()
        self.build = self.root / ".build/debug"
        self.exported: dict[str, list[str]] = {}
        self.graphs: dict[str, list[declarations.Node]] = {}
        self.extracted: dict[str, set[str]] = {}
        if not (self.build / "Modules").is_dir():
            raise SystemExit(f"{self.root} has no debug build; run `swift build` there")

    @functools.cached_property
    def options(self) -> list[str]:
        """The options with which the compiler finds the built modules."""
        target = json.loads(subprocess.check_output(["swiftc", "-print-target-info"]))["target"]["triple"]
        folders = [self.build / "Modules", *sorted(path.parent for path in self.root.glob("Sources/**/*.modulemap"))]
        options = ["-target", target, "-module-cache-path", str(self.root / ".build/api")]
        return options + [word for folder in folders for word in ("-I", str(folder))]

    def products(self, kind: str) -> list[str]:
        """The names of the products of a kind, `library` or `executable`. Each has a target of the same name."""
        return re.findall(rf'\.{kind}\(\s*name: "(\w+)"', (self.root / "Package.swift").read_text())

    def reexports(self, module: str) -> list[str]:
        """The modules that a program gets by importing this one."""
        if module not in self.exported:
            folders = [*self.root.glob(f"[A-Z]*/{module}"), *self.root.glob(f"Sources/*/{module}")]
            text = "\n".join(path.read_text() for folder in folders for path in folder.rglob("*.swift"))
            names = sorted(set(re.findall(r"^@_exported (?:public )?import (\w+)$", text, re.MULTILINE)))
            self.exported[module] = [name for name in names if (self.build / f"Modules/{name}.swiftmodule").exists()]
        return self.exported[module]

    def graphs_of(self, module: str) -> list[declarations.Node]:
        if module not in self.graphs:
            self.graphs[module] = declarations.graphs_of(module, self.options)
        return self.graphs[module]

    def visible_modules(self, module: str) -> set[str]:
        """A module and those that it re-exports, directly or not."""
        return {module}.union(*map(self.visible_modules, self.reexports(module)))

    def own_lines(self, module: str) -> set[str]:
        """The declarations of a module, the modules that it re-exports, and whether it's a product."""
        if module not in self.extracted:
            lines = declarations.of_graphs(self.graphs_of(module))
            lines |= {f"-: re-exports {name}" for name in self.reexports(module)}
            lines |= {f"-: product {module}"} if module in self.products("library") else set()
            self.extracted[module] = lines
        return self.extracted[module]

    def promised_lines(self, product: str) -> set[str]:
        """The lines of a product, and of the modules that it re-exports and that have no list of their own."""
        inner = [name for name in self.reexports(product) if name not in self.products("library")]
        return self.own_lines(product).union(*(self.promised_lines(name) for name in inner))

    def visible_lines(self, module: str) -> set[str]:
        """Everything that a program gets by importing a module, so that a declaration can move to a re-exported one."""
        names = sorted(self.visible_modules(module))
        graphs = [graph for name in names for graph in self.graphs_of(name)]
        # A member that stays behind when its generic type moves has another line in its own module alone.
        return {line for name in names for line in self.own_lines(name)} | declarations.of_graphs(graphs)
