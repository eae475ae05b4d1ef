"""Builds the reference of the libraries with DocC, from the debug build."""

import pathlib
import re
import shutil
import subprocess
import tempfile

from .modules import search_options

ROOT = pathlib.Path(__file__).resolve().parents[2]


def folders_of(module: str) -> list[pathlib.Path]:
    """The directory of a module of this package, or none for a module of another."""
    return [*ROOT.glob(f"[A-Z]*/{module}"), *ROOT.glob(f"Sources/*/{module}")]


def reexports(module: str) -> set[str]:
    """The Swift modules of this package that a program gets by importing this one."""
    text = "\n".join(path.read_text() for folder in folders_of(module) for path in folder.rglob("*.swift"))
    return set(re.findall(r"^@_exported import (Raft\w+)$", text, re.MULTILINE))


def visible_modules(module: str) -> set[str]:
    """A module and those that it re-exports, directly or not."""
    return {module}.union(*map(visible_modules, reexports(module)))


def documented_modules(library: str, libraries: list[str]) -> list[str]:
    """The re-exported modules whose symbols appear under a library, because they have no reference of their own."""
    inner = [name for name in reexports(library) if name not in libraries]
    # Several libraries may reach a module. It belongs to the first one.
    earlier = {name for other in libraries[: libraries.index(library)] for name in visible_modules(other)}
    return sorted({name for module in inner for name in visible_modules(module)} - earlier)


def write(libraries: list[str], site: str) -> None:
    """Writes one site for the libraries, each of which must follow those that it uses."""
    docc = ["docc"] if shutil.which("docc") else ["xcrun", "docc"]
    archives: list[str] = []
    with tempfile.TemporaryDirectory() as folder:
        for library in libraries:
            graphs = pathlib.Path(folder, library)
            graphs.mkdir()
            modules = ",".join(documented_modules(library, libraries))
            extract = ["swift-symbolgraph-extract", "-module-name", library, "-emit-extension-block-symbols"]
            extract += [f"-experimental-allowed-reexported-modules={modules}", "-output-dir", str(graphs)]
            subprocess.run([*extract, *search_options()], check=True)
            (catalog,) = (directory / f"{library}.docc" for directory in folders_of(library))
            convert = ["convert", str(catalog), "--additional-symbol-graph-dir", str(graphs)]
            convert += ["--enable-experimental-external-link-support", "--output-path", f"{graphs}.doccarchive"]
            convert += [word for archive in archives for word in ("--dependency", archive)]
            subprocess.run([*docc, *convert], check=True)
            archives.append(f"{graphs}.doccarchive")
        merge = ["merge", *archives, "--synthesized-landing-page-name", "raftnode", "--output-path", site]
        subprocess.run([*docc, *merge], check=True)
