import RaftCore

/// Writes the source's libraries of functions to the cluster. All namespaces share the libraries, so the cluster's own
/// ones stay, unless the source has one of the same name.
final class LibraryLoader {
  private let target: ImportTarget
  private let line: ProgressLine
  /// The names of the source's libraries in the cluster.
  private var names = Set<Bytes>()
  /// The code of those that were named as not imported.
  private var failed = Set<Bytes>()

  init(_ target: ImportTarget, _ line: ProgressLine) { (self.target, self.line) = (target, line) }

  var count: Int { names.count }
  var failureCount: Int { failed.count }

  func load(_ code: Bytes) throws {
    let answer = try target.run([(0, [Bytes](command: "FUNCTION LOAD REPLACE") + [code])])[0]
    if let failure = answer.failure { report(code, failure) } else { names.insert(answer.bytes ?? []) }
  }

  /// Makes the libraries equal to the present ones of the source, and checks the result.
  func match(_ wanted: [Library]) throws {
    names.formUnion(wanted.map(\.name))
    func present() throws -> Set<Library> {
      names.isEmpty ? [] : Set(try target.libraries().filter { names.contains($0.name) })
    }
    let before = try present()
    // Removing comes first, because a function may have moved to another library.
    _ = try target.run(
      before.subtracting(wanted).map { (0, [Bytes](command: "FUNCTION DELETE") + [$0.name]) })
    for library in wanted where !before.contains(library) { try load(library.code) }
    let unequal = try present().symmetricDifference(wanted).map(\.code)
    failed.formIntersection(unequal)
    for code in unequal { report(code, "it differs in the cluster, or between the shards of the source") }
  }

  private func report(_ code: Bytes, _ reason: String) {
    if failed.insert(code).inserted { line.warn("not imported: \(Library.title(of: code)): \(reason)") }
  }
}
