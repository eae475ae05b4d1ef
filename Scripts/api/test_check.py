"""Breaks today's build in the ways that the check must notice."""

import shlex
import shutil
import subprocess
import tempfile
import unittest
from pathlib import Path

from harness.releases import PREVIOUS, ROOT

from . import interface, programs
from .modules import BUILD, search_options
from .release import Break, extract, unannounced


class CheckTests(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.release = self.folder / "release"
        self.release.mkdir()
        extract(self.release)

    def assert_needs_step(self, breaks: list[Break], name: str, near_miss: str):
        """The breaks pass with a step that names them, and with nothing less."""
        released = f"## {PREVIOUS}\n\n### Upgrading\n\n- `{name}` is new.\n"
        for text in ("", f"- {name} is gone.", f"- `{near_miss}` is gone.", f"### Fixed\n\n- `{name}` is gone."):
            faults = unannounced(breaks, f"## Next\n\n### Upgrading\n\n{text}\n\n{released}")
            self.assertTrue(faults, text)
        self.assertEqual(unannounced(breaks, f"## Next\n\n### Upgrading\n\n- `{name}` is gone.\n\n{released}"), [])

    def breaks_of_edited_help(self, script: str) -> list[Break]:
        """Compares raftnode with a copy whose descriptions of itself go through sed."""
        real, edited = BUILD / "raftnode", self.folder / "raftnode"
        edited.write_text(f'#!/bin/sh\n{shlex.quote(str(real))} "$@" | sed {shlex.quote(script)}\n')
        edited.chmod(0o755)
        return interface.documented(set(interface.described(real)) - set(interface.described(edited)), self.release)

    def test_a_removed_option_of_a_node(self):
        breaks = self.breaks_of_edited_help(r"/^\.B .*no.*-sync/d")
        self.assertEqual([each.text for each in breaks], ["the option --no-sync of a node is gone"])
        self.assert_needs_step(breaks, "--no-sync", near_miss="--no-sync-at-all")

    def test_a_renamed_option_of_a_command(self):
        breaks = self.breaks_of_edited_help('s/"can-stop"/"may-stop"/')
        self.assertEqual([each.text for each in breaks], ["the option --can-stop of raftnode status is gone"])
        self.assert_needs_step(breaks, "--can-stop", near_miss="status")

    def test_a_field_with_another_type_unless_it_is_undocumented(self):
        old, new = ({"members": [{"role": value, "never_shown": value}]} for value in ("voter", 1))
        lost = set(interface.fields(old, "status")) - set(interface.fields(new, "status"))
        breaks = interface.documented(lost, self.release)
        self.assertEqual([each.text for each in breaks], ["the string in members[].role of status is gone"])
        self.assert_needs_step(breaks, "role", near_miss="members")

    def errors_with_edited_core(self, old: str, new: str) -> list[Break]:
        """Compiles the code of RaftCore's guides against a copy of that module with one edit."""
        files = list(shutil.copytree(ROOT / "Sources/RaftCore", self.folder / "core").rglob("*.swift"))
        (file,) = (file for file in files if old in file.read_text())
        file.write_text(file.read_text().replace(old, new))
        command = ["swiftc", "-frontend", "-emit-module", "-experimental-skip-all-function-bodies"]
        command += ["-swift-version", "6", "-module-name", "RaftCore", "-package-name", "raftnode"]
        subprocess.run([*command, "-o", self.folder / "RaftCore.swiftmodule", *files], check=True)
        options = ["-typecheck", "-I", str(self.folder), *search_options()]
        return programs.compiler_errors(self.release, [self.release / programs.CORE_EXAMPLES], options)

    def test_a_renamed_declaration_that_a_guide_uses(self):
        breaks = self.errors_with_edited_core("public mutating func takeWrite(", "public mutating func nextWrite(")
        self.assert_needs_step(breaks, "RaftNode.takeWrite()", near_miss="RaftNode")

    def test_a_declaration_that_only_the_package_sees(self):
        breaks = self.errors_with_edited_core("public mutating func takeWrite(", "package mutating func takeWrite(")
        self.assert_needs_step(breaks, "takeWrite", near_miss="package")
