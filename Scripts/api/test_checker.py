"""Tests of the checker. It compares small modules, built by the real compiler."""

import pathlib
import subprocess
import tempfile
import unittest

from . import changes, examples, lists, program
from .checkout import Checkout

RELEASED = """
public struct Box: Hashable {
  public let size: Int
  public var name = ""
  public func open(with key: Int, force: Bool = false) {}
  public func close() {}
}
public enum Color { case red }
public struct Status { public func merged(with other: Status) {} }
public protocol Store: Sendable { func read() }
public protocol Machine {
  func apply()
  func reset()
}
extension Machine { public func reset() {} }
public struct Host<Guest: Machine> { public func start() {} }
extension Int: Machine { public func apply() {} }
"""

HARMLESS = """
public struct Box: Hashable, Sendable {
  public var size: Int { 1 }
  public var name = "new"
  @discardableResult public func open(with other: Int, force: Bool = [1, 2].contains(3)) {}
  public func open(with key: String) {}
}
@available(*, deprecated) @_documentation(visibility: package)
extension Box { public func close() {} }
public enum Color { case red }
public enum Shape { case round }
public struct Report { public func merged(with other: Report) {} }
public typealias Status = Report
public protocol View: Sendable { func read() }
public protocol Store: View {}
public protocol Machine {
  associatedtype Extra = Int
  func apply()
  func reset()
  var version: Int { get }
}
extension Machine {
  public func reset() {}
  public var version: Int { 1 }
}
public protocol Observer { func observe() }
public struct Host<Guest: Machine> {}
extension Host { public func start() {} }
extension Int: Machine { public func apply() {} }
"""

BREAKING = """
public struct Box {
  public let size: Int
  public package(set) var name = ""
  public func open(with key: Int, force: Bool = false, quietly: Bool = false) {}
  package func close() {}
}
public enum Color { case red, green }
public struct Report {}
public typealias Status = Report
public protocol View: Sendable { func read(); func count() }
public protocol Store: View, Equatable {}
public protocol Machine {
  associatedtype Extra
  func apply()
  func reset()
  func stop()
  func pause()
}
extension Machine where Self: Equatable { public func pause() {} }
public struct Host<Guest: Machine> {}
extension Host where Guest: Equatable { public func start() {} }
"""


class CheckerTests(unittest.TestCase):
    @classmethod
    def setUpClass(cls):
        root = pathlib.Path(cls.enterClassContext(tempfile.TemporaryDirectory()))
        modules = root / ".build/debug/Modules"
        modules.mkdir(parents=True)
        (root / "Package.swift").write_text('.library(name: "Facade", targets: ["Facade"])')
        cls.checkout = Checkout(root)
        sources = {"Released": RELEASED, "Harmless": HARMLESS, "Breaking": BREAKING}
        sources |= {"Facade": "@_exported import Harmless", "Hiding": "import Harmless"}
        method = "extension Host { public func start() {} }"
        sources |= {"Lower": HARMLESS.replace(method, ""), "Upper": f"@_exported import Lower\n{method}"}
        for name, text in sources.items():
            source = root / f"Sources/{name}/{name}.swift"
            source.parent.mkdir(parents=True)
            source.write_text(text)
            command = ["swiftc", "-frontend", "-emit-module", "-suppress-warnings", "-package-name", "p", source]
            command += ["-module-name", name, "-o", modules / f"{name}.swiftmodule", *cls.checkout.options]
            subprocess.run(command, check=True)

    def faults(self, module):
        return changes.of_module(self.checkout.own_lines("Released"), self.checkout.visible_lines(module))

    def test_additions_and_hidden_forwarders_pass(self):
        self.assertEqual(self.faults("Harmless"), [])

    def test_each_breaking_change_is_named(self):
        self.assertEqual(
            self.faults("Breaking"),
            [
                "gone: Box: conforms to Equatable",
                "gone: Box: conforms to Hashable",
                "gone: Box: func close()",
                "gone: Box: func open(with: Int, force: Bool = default)",
                "gone: Box: var name: String { set }",
                "gone: Host: func start()",
                "gone: Int: conforms to Machine",
                "gone: Int: func apply()",
                "gone: Machine: func reset()",
                "gone: Machine: has a default for func reset()",
                "gone: Report: func merged(with: Report)",
                "new case of a released enum: Color: case green",
                "new requirement without a default: Machine: requires associatedtype Extra",
                "new requirement without a default: Machine: requires func pause()",
                "new requirement without a default: Machine: requires func stop()",
                "new requirement without a default: Store: conforms to Equatable",
                "new requirement without a default: Store: requires func count()",
            ],
        )

    def test_a_member_may_stay_behind_when_its_generic_type_moves(self):
        self.assertEqual(self.faults("Upper"), [])
        self.assertEqual(self.faults("Lower"), ["gone: Host: func start()"])

    def test_declarations_may_move_only_to_a_reexported_module(self):
        self.assertEqual(self.faults("Facade"), [])
        self.assertIn("gone: -: struct Box", self.faults("Hiding"))

    def test_products_and_reexports_are_listed(self):
        self.assertLessEqual({"-: product Facade", "-: re-exports Harmless"}, self.checkout.own_lines("Facade"))
        self.assertEqual(self.checkout.own_lines("Hiding"), set())

    def test_an_example_may_use_what_is_deprecated_but_not_what_is_gone(self):
        source = "func use(_ box: Box) { box.close() }"
        self.assertEqual(examples.errors(self.checkout, {"main.swift": f"import Facade\n{source}"}), [])
        faults = examples.errors(self.checkout, {"main.swift": f"import Breaking\n{source}"})
        self.assertRegex(faults[0], "'close' is inaccessible")


class ListTests(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.releases = [
            lists.Release("0.8.0", "a", {"Box": {"always", "early", "back"}}),
            lists.Release("0.9.0", "b", {"Box": {"always", "early", "once"}}),
            lists.Release("0.10.0", "c", {"Box": {"always", "back"}, "Lid": {"new"}}),
        ]
        lists.write(self.folder, self.releases)

    def test_each_release_keeps_its_own_lines(self) -> None:
        self.assertEqual(
            (self.folder / "Box.txt").read_text(),
            "0.8.0..\talways\n0.8.0,0.10.0..\tback\n0.8.0..0.9.0\tearly\n0.9.0\tonce\n",
        )
        self.assertEqual(lists.read(self.folder), self.releases)

    def test_a_line_of_no_release_is_an_error(self) -> None:
        for row in ("new", "0.7.0..\tnew", "0.9.0..0.8.0\tnew"):
            (self.folder / "Lid.txt").write_text(f"{row}\n")
            self.assertRaisesRegex(SystemExit, "Lid.txt:1 must begin", lists.read, self.folder)


class ProgramTests(unittest.TestCase):
    def lines(self, *arguments):
        described = [
            {"kind": kind, "isOptional": is_optional, "names": [{"kind": "long", "name": name}]}
            for kind, name, is_optional in arguments
        ]
        subcommand = {"commandName": "b", "arguments": described}
        return set(program.command_lines({"commandName": "a", "subcommands": [subcommand]}))

    def test_options_may_be_added_and_become_optional(self):
        released = self.lines(("option", "ip", False))
        current = self.lines(("option", "ip", True), ("flag", "json", True))
        self.assertEqual(changes.of_program(released, current), [])

    def test_options_may_move_only_to_the_default_subcommand(self):
        option = {"kind": "option", "isOptional": True, "names": [{"kind": "long", "name": "ip"}]}
        released = set(program.command_lines({"commandName": "a", "arguments": [option]}))
        moved = {"commandName": "a", "subcommands": [{"commandName": "list", "arguments": [option]}]}
        self.assertEqual(changes.of_program(released, set(program.command_lines(moved))), ["gone: a: option --ip"])
        current = set(program.command_lines(moved | {"defaultSubcommand": "list"}))
        self.assertEqual(changes.of_program(released, current), [])

    def test_options_may_not_vanish_change_their_kind_or_become_required(self):
        released = self.lines(("option", "ip", True), ("flag", "json", True), ("flag", "yes", True))
        current = self.lines(("option", "ip", False), ("option", "json", True))
        self.assertEqual(
            changes.of_program(released, current),
            ["gone: a b: flag --json", "gone: a b: flag --yes", "newly required: a b: needs --ip"],
        )

    def test_fields_may_not_vanish_or_change_their_type(self):
        released = set(program.fields({"term": 1, "leader": None, "members": [{"id": "n1"}]}))
        current = set(program.fields({"term": "1", "leader": "n1", "members": [{"name": "n1"}]}))
        self.assertEqual(
            changes.of_program(released, current),
            ["gone: field members[].id", "gone: field members[].id is a string", "gone: field term is a number"],
        )

    def test_an_exception_excuses_only_its_own_line_and_must_be_needed(self):
        self.assertEqual(
            changes.unexcused(["gone: a", "gone: ab"], "# The reason.\ngone: a\n\ngone: c\n"),
            ["gone: ab", "needless exception: gone: c"],
        )
