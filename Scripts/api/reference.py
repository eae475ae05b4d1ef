"""Builds the reference of the libraries with DocC, from the debug build."""

import pathlib
import shutil
import subprocess
import tempfile

from .checkout import Checkout

ROOT = pathlib.Path(__file__).resolve().parents[2]


def documented_modules(checkout: Checkout, library: str, libraries: list[str]) -> list[str]:
    """The re-exported modules whose symbols appear under a library, because they have no reference of their own."""
    inner = [name for name in checkout.reexports(library) if name not in libraries]
    # Several libraries may reach a module. It belongs to the first one.
    earlier = {name for other in libraries[: libraries.index(library)] for name in checkout.visible_modules(other)}
    return sorted({name for module in inner for name in checkout.visible_modules(module)} - earlier)


def write(libraries: list[str], site: str) -> None:
    """Writes one site for the libraries, each of which must follow those that it uses."""
    checkout = Checkout(ROOT)
    docc = ["docc"] if shutil.which("docc") else ["xcrun", "docc"]
    archives: list[str] = []
    with tempfile.TemporaryDirectory() as folder:
        for library in libraries:
            graphs = pathlib.Path(folder, library)
            graphs.mkdir()
            modules = ",".join(documented_modules(checkout, library, libraries))
            extract = ["swift-symbolgraph-extract", "-module-name", library, "-emit-extension-block-symbols"]
            extract += [f"-experimental-allowed-reexported-modules={modules}", "-output-dir", str(graphs)]
            subprocess.run([*extract, *checkout.options], check=True)
            (catalog,) = ROOT.glob(f"[A-Z]*/{library}/{library}.docc")
            convert = ["convert", str(catalog), "--additional-symbol-graph-dir", str(graphs)]
            convert += ["--enable-experimental-external-link-support", "--output-path", f"{graphs}.doccarchive"]
            convert += [word for archive in archives for word in ("--dependency", archive)]
            subprocess.run([*docc, *convert], check=True)
            archives.append(f"{graphs}.doccarchive")
        merge = ["merge", *archives, "--synthesized-landing-page-name", "raftnode", "--output-path", site]
        subprocess.run([*docc, *merge], check=True)
