#!/usr/bin/env python3
"""Builds all documentation as one site in .build/docs, from the documents in this repository and the DocC articles of
the libraries."""
import html
import os
import posixpath
import re
import shutil
import subprocess
import sys

from api import reference

SITE = ".build/docs"
LIBRARIES = [
    "RaftCore",
    "RaftStore",
    "RaftTransport",
    "RaftServer",
    "RaftService",
    "RaftKV",
    "RaftSimulation",
    "RaftTesting",
]
GUIDES = ["README.md", "Docs/README.md"]
FOLDERS = ["operating", "reference", "internals"]
PAGE = """<!doctype html>
<html lang="en"><meta charset="utf-8"><meta name="viewport" content="width=device-width">
<title>{title} · raftnode</title>
<style>
body {{ display: flex; gap: 3rem; max-width: 80rem; margin: 2rem auto; padding: 0 1rem; font: 16px/1.5 system-ui, sans-serif }}
nav {{ flex: 0 0 14rem; font-size: 14px }} nav a {{ display: block; padding: 2px 0; text-decoration: none }}
nav b {{ display: block; margin-top: 1rem }} main {{ min-width: 0; flex: 1 }}
pre {{ overflow-x: auto; padding: 1rem; background: #8881 }} code {{ font-size: 14px }} img {{ max-width: 100% }}
table {{ border-collapse: collapse; display: block; overflow-x: auto }} td, th {{ border: 1px solid #8884; padding: 4px 8px; text-align: left }}
@media (max-width: 50rem) {{ body {{ flex-direction: column }} }}
</style>
<nav>{navigation}</nav><main>{text}</main></html>
"""


def documents():
    """The paths of all documents, the guides first."""
    others = sorted(name for name in os.listdir(".") if name.endswith(".md")) + ["Tests/scenarios.md"]
    for folder in (f"Docs/{name}" for name in FOLDERS):
        others += sorted(f"{folder}/{name}" for name in os.listdir(folder) if name.endswith(".md"))
    return GUIDES + [path for path in others if path not in GUIDES]


def page_of(path):
    """The location of a document on the site."""
    article = re.fullmatch(r"(?:Sources|Testing)/(?:\w+/)?(\w+)/\w+\.docc/(\w+)\.md", path)
    if article:
        module, name = (part.lower() for part in article.groups())
        return f"documentation/{module}/" + ("" if name == module else f"{name}/")
    return "index.html" if path == "README.md" else path.removesuffix(".md") + ".html"


def title_of(path):
    with open(path) as file:
        return file.readline().lstrip("# ").strip()


def relative(target, page):
    link = posixpath.relpath(target, posixpath.dirname(page) or ".")
    return link + "/" if target.endswith("/") else link


def navigation(page):
    """Links to all documents, relative to a page."""
    def links(paths):
        return "".join(f'<a href="{relative(page_of(path), page)}">{html.escape(title_of(path))}</a>' for path in paths)
    paths = documents()
    sections = "".join(f"<b>{name.title()}</b>{links(path for path in paths if path.startswith(f'Docs/{name}/'))}" for name in FOLDERS)
    libraries = "".join(f'<a href="{relative(f"documentation/{name.lower()}/", page)}">{name}</a>' for name in LIBRARIES)
    return (f"<b>Guides</b>{links(GUIDES)}{sections}<b>Libraries</b>{libraries}"
            f"<b>Project</b>{links(path for path in paths if path not in GUIDES and '/' not in path)}")


def render(path):
    """Writes the page of a document, and copies the files that it links to."""
    page = page_of(path)

    def link(match):
        attribute, target, anchor = match.groups()
        if "://" in target or not target:
            return match.group(0)
        found = posixpath.normpath(posixpath.join(posixpath.dirname(path), target))
        if not os.path.exists(found):
            sys.exit(f"{path} links to {target}, which does not exist")
        if found.endswith(".md") and (found in known or ".docc/" in found):
            return f'{attribute}="{relative(page_of(found), page)}{anchor or ""}"'
        copy = shutil.copytree if os.path.isdir(found) else shutil.copy
        os.makedirs(os.path.dirname(f"{SITE}/{found}"), exist_ok=True)
        copy(found, f"{SITE}/{found}", **({"dirs_exist_ok": True} if os.path.isdir(found) else {}))
        return f'{attribute}="{relative(found, page)}"'

    known = set(documents())
    text = subprocess.run(
        ["markdown_py", "--encoding", "utf-8", "-x", "extra", "-x", "toc", "-x", "sane_lists", path],
        check=True, stdout=subprocess.PIPE, text=True).stdout
    text = re.sub(r'(href|src)="([^"#]*)(#[^"]*)?"', link, text)
    os.makedirs(os.path.dirname(f"{SITE}/{page}"), exist_ok=True)
    with open(f"{SITE}/{page}", "w") as file:
        file.write(PAGE.format(title=html.escape(title_of(path)), navigation=navigation(page), text=text))


def main():
    shutil.rmtree(SITE, ignore_errors=True)
    reference.write(LIBRARIES, SITE)
    for path in documents():
        render(path)
    print(f"\nThe documentation is in {SITE}. To read it, run this, and open http://127.0.0.1:8000/\n"
          f"\n  python3 -m http.server --bind 127.0.0.1 --directory {SITE} 8000")


os.chdir(os.path.join(os.path.dirname(os.path.abspath(__file__)), ".."))
main()
