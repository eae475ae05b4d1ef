"""Tests of the checker. It compares small modules, built by the real compiler."""

import pathlib
import subprocess
import tempfile
import unittest

import api
import examples
from checkout import Checkout

RELEASED = """
public struct Box: Hashable {
  public let size: Int
  public var name = ""
  public func open(with key: Int, force: Bool = false) {}
  public func close() {}
}
public enum Color { case red }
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
        for name, text in sources.items():
            source = root / f"Sources/{name}/{name}.swift"
            source.parent.mkdir(parents=True)
            source.write_text(text)
            command = ["swiftc", "-frontend", "-emit-module", "-suppress-warnings", "-package-name", "p", source]
            command += ["-module-name", name, "-o", modules / f"{name}.swiftmodule", *cls.checkout.options]
            subprocess.run(command, check=True)

    def faults(self, module):
        return api.module_faults(self.checkout.own_lines("Released"), self.checkout.visible_lines(module))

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
                "new case of a released enum: Color: case green",
                "new requirement without a default: Machine: requires associatedtype Extra",
                "new requirement without a default: Machine: requires func pause()",
                "new requirement without a default: Machine: requires func stop()",
            ],
        )

    def test_declarations_may_move_only_to_a_reexported_module(self):
        self.assertEqual(self.faults("Facade"), [])
        self.assertIn("gone: -: struct Box", self.faults("Hiding"))

    def test_products_and_reexports_are_listed(self):
        self.assertLessEqual({"-: product Facade", "-: re-exports Harmless"}, self.checkout.own_lines("Facade"))
        self.assertEqual(self.checkout.own_lines("Hiding"), set())

    def test_an_example_may_use_what_is_deprecated_but_not_what_is_gone(self):
        program = "func use(_ box: Box) { box.close() }"
        self.assertEqual(examples.errors(self.checkout, f"import Facade\n{program}"), [])
        self.assertRegex(examples.errors(self.checkout, f"import Breaking\n{program}")[0], "'close' is inaccessible")


if __name__ == "__main__":
    unittest.main()
