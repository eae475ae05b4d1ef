import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  /// Builds the library again, as a dependency of a separate program. `Tests/Scenarios/test-without-rocksdb.py` does so
  /// without the trait.
  @Suite("The README's program and its Package.swift", .tags(.heavy))
  struct ReadmePackageTests {
    /// The README's first Swift block that contains `text`.
    private func block(with text: String) throws -> String {
      let readme = try String(
        contentsOf: BuiltProduct.packageDirectory.appending(path: "README.md"), encoding: .utf8)
      let blocks = readme.components(separatedBy: "```swift\n").dropFirst().compactMap {
        $0.components(separatedBy: "```").first
      }
      return try #require(blocks.first { $0.contains(text) }, "the README has a block with \(text)")
    }

    /// The README's package, in a directory beside a clone. The directory is kept, so that the next run only
    /// compiles what has changed.
    private struct Package {
      let path: String

      /// Dependencies come from this package's checkouts, because the test may have no network.
      init(_ name: String, _ manifest: String) throws {
        let files = FileManager.default
        let package = BuiltProduct.packageDirectory.path
        let folder = "\(package)/.build/readme/\(name)"
        path = "\(folder)/app"
        if !files.contentsEqual(atPath: "\(package)/Package.resolved", andPath: "\(folder)/copied") {
          try? files.removeItem(atPath: folder)
          for name in ["Sources", ".build"] {
            try files.createDirectory(atPath: "\(path)/\(name)", withIntermediateDirectories: true)
          }
          try files.createSymbolicLink(atPath: "\(folder)/raftnode", withDestinationPath: "../../..")
          for name in [".build/repositories", ".build/checkouts", "Package.resolved"] {
            try files.copyItem(atPath: "\(package)/\(name)", toPath: "\(path)/\(name)")
          }
          try files.copyItem(atPath: "\(package)/Package.resolved", toPath: "\(folder)/copied")
        }
        try update("Package.swift", manifest)
      }

      private func update(_ name: String, _ text: String) throws {
        guard (try? String(contentsOfFile: "\(path)/\(name)", encoding: .utf8)) != text else { return }
        try text.write(toFile: "\(path)/\(name)", atomically: true, encoding: .utf8)
      }

      /// Builds a program, and returns its path.
      func build(_ program: String) throws -> String {
        try update("Sources/main.swift", program)
        let build = try ChildProcess(
          "sh",
          [
            BuiltProduct.packageDirectory.path + "/Scripts/build.sh", "--package-path", path,
            "--disable-index-store",
          ])
        #expect(
          try build.awaitEnd(within: 800) == .exited(0), "\(build.output.suffix(4_000)) \(build.errors)")
        return "\(path)/.build/debug/App"
      }
    }

    @Test("builds beside a clone, and continues counting after a restart")
    func program() throws {
      let package = try Package("default", try block(with: "import PackageDescription"))
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let executable = try package.build(try block(with: "StateMachine"))
      for count in 1...2 {
        let run = try ChildProcess("env", ["-C", folder.path, executable])
        #expect(try run.awaitEnd(within: 60) == .exited(0), "\(run.errors)")
        #expect(run.output == "\(count)\n\(count)\n")
      }
    }
  }
}
