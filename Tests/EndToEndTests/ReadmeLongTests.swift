import Foundation
import Testing

extension EndToEnd {
  /// Builds the library again, as a dependency of a separate program.
  @Suite("The README's program and its Package.swift")
  struct ReadmeLongTests {
    /// The README's first Swift block that contains `text`.
    private func block(with text: String) throws -> String {
      let readme = try String(
        contentsOf: BuiltProduct.packageFolder.appending(path: "README.md"), encoding: .utf8)
      let blocks = readme.components(separatedBy: "```swift\n").dropFirst().compactMap {
        $0.components(separatedBy: "```").first
      }
      return try #require(blocks.first { $0.contains(text) }, "the README has a block with \(text)")
    }

    /// The README's package, in a new folder beside a clone.
    private struct Package {
      let folder: TemporaryFolder
      var path: String { "\(folder.path)/app" }

      /// Dependencies come from this package's checkouts, because the test may have no network.
      init(_ manifest: String) throws {
        folder = try TemporaryFolder()
        let files = FileManager.default
        let package = BuiltProduct.packageFolder
        try files.createSymbolicLink(
          atPath: "\(folder.path)/raftnode", withDestinationPath: package.path)
        try files.createDirectory(atPath: "\(path)/Sources", withIntermediateDirectories: true)
        try manifest.write(toFile: "\(path)/Package.swift", atomically: true, encoding: .utf8)
        try files.createDirectory(atPath: "\(path)/.build", withIntermediateDirectories: true)
        for name in ["repositories", "checkouts"] {
          try files.copyItem(
            atPath: package.appending(path: ".build/\(name)").path, toPath: "\(path)/.build/\(name)")
        }
        try files.copyItem(
          atPath: package.appending(path: "Package.resolved").path, toPath: "\(path)/Package.resolved")
      }

      /// Builds a program, and returns its path.
      func build(_ program: String) throws -> String {
        try program.write(toFile: "\(path)/Sources/main.swift", atomically: true, encoding: .utf8)
        let build = try ChildProcess(
          "swift", ["build", "--package-path", path, "--disable-index-store", "-debug-info-format", "none"])
        #expect(
          try build.awaitEnd(within: 800) == .exited(0), "\(build.output.suffix(4_000)) \(build.errors)")
        return "\(path)/.build/debug/App"
      }
    }

    @Test("builds beside a clone, and continues counting after a restart")
    func program() throws {
      let package = try Package(try block(with: "import PackageDescription"))
      defer { package.folder.remove() }
      let executable = try package.build(try block(with: "StateMachine"))
      for count in 1...2 {
        let run = try ChildProcess("env", ["-C", package.folder.path, executable])
        #expect(try run.awaitEnd(within: 60) == .exited(0), "\(run.errors)")
        #expect(run.output == "\(count)\n\(count)\n")
      }
    }

    @Test("needs no RocksDB without the trait, and reports an error if asked to store data on disk")
    func withoutDatabase() throws {
      let path = #".package(path: "../raftnode""#
      let manifest = try block(with: "import PackageDescription")
      let package = try Package(manifest.replacing("\(path))", with: "\(path), traits: [])"))
      defer { package.folder.remove() }
      // With an argument, the program stores its data on disk.
      let program = try block(with: "StateMachine").replacing(
        #".folder("counter")"#, with: #"CommandLine.arguments.count > 1 ? .folder("counter") : .memory()"#)
      let executable = try package.build(program)
      let libraries = try ChildProcess("ldd", [executable])
      #expect(try libraries.awaitEnd() == .exited(0))
      #expect(libraries.output.contains("libssl") && !libraries.output.contains("rocksdb"))
      let inMemory = try ChildProcess(executable, [])
      #expect(try inMemory.awaitEnd(within: 60) == .exited(0), "\(inMemory.errors)")
      #expect(inMemory.output == "1\n1\n")
      let onDisk = try ChildProcess("env", ["-C", package.folder.path, executable, "disk"])
      #expect(try onDisk.awaitEnd(within: 60) != .exited(0))
      #expect(onDisk.errors.contains("build it with the package trait RocksDB"), "\(onDisk.errors)")
    }
  }
}
