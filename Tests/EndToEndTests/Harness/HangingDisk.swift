import Foundation

@testable import RaftSmokeTests

/// A disk under a node's directory that can hang. `Tests/Tools/faults/failing.c`, which is preloaded into the node,
/// blocks calls until the disk resumes.
final class HangingDisk: Sendable {
  /// The part of the node's data whose disk hangs.
  enum Part: String {
    /// Syncs of the log.
    case log = "sync:consensus/*:1:hang:0"
    /// Writes to any file of the data.
    case data = "write:data-*/*:1:hang:0"
  }

  /// The environment for the node's process.
  let environment: [String: String]
  private let mark: String

  /// The shim, which is built once.
  private static let shim = Result { () throws -> String in
    let library = BuiltProduct.packageDirectory.appending(path: ".build/failing.so").path
    let source = BuiltProduct.packageDirectory.appending(path: "Tests/Tools/faults/failing.c").path
    let compiler = try ChildProcess("clang", ["-O2", "-shared", "-fPIC", "-o", library, source, "-ldl"])
    guard try compiler.awaitEnd() == .exited(0) else {
      throw NeverHappened("the shim is built: \(compiler.errors)")
    }
    return library
  }

  /// - Parameters:
  ///   - volume: The node's directory.
  ///   - part: The part whose calls block while the disk hangs.
  init(of volume: String, _ part: Part) throws {
    mark = volume + ".hangs"
    environment = [
      "LD_PRELOAD": try Self.shim.get(), "FAILING_ROOT": volume, "FAILING_FAULT": part.rawValue,
      "FAILING_WHEN": mark,
    ]
  }

  /// Blocks calls from now on.
  func hang() throws {
    guard FileManager.default.createFile(atPath: mark, contents: nil) else {
      throw NeverHappened("\(mark) is written")
    }
  }

  /// Resumes the blocked calls.
  func goOn() { try? FileManager.default.removeItem(atPath: mark) }
}
