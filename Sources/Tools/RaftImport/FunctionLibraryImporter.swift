import RaftCore
import RaftOperator

/// Writes the source's libraries of functions to the cluster. Other applications may share the libraries, so the
/// cluster's own ones stay, unless the source has one of the same name.
final class FunctionLibraryImporter {
  private let target: TargetLibraries
  private let line: ProgressLine
  /// The names of the source's libraries in the cluster.
  private var names = Set<Bytes>()
  /// Their code, as far as the cluster's answers tell it; empty after a lost answer. This stands in for FUNCTION LIST,
  /// which the role `write` may not use.
  private var confirmed: [Bytes: Bytes] = [:]
  /// The code of those that were named as not imported.
  private var failed = Set<Bytes>()

  init(_ target: TargetLibraries, _ line: ProgressLine) { (self.target, self.line) = (target, line) }

  var count: Int { names.count }
  var failureCount: Int { failed.count }

  func load(_ code: Bytes) throws {
    let name = RedisFunctionLibrary(code: code).name
    let former = confirmed.updateValue([], forKey: name)
    let failure = try target.load(code)
    confirmed[name] = failure == nil ? code : former
    if let failure { report(code, failure) } else { names.insert(name) }
  }

  private func remove(_ library: RedisFunctionLibrary) throws {
    confirmed[library.name] = []
    confirmed[library.name] = try target.delete(library.name) == nil ? nil : library.code
  }

  private func present() throws -> Set<RedisFunctionLibrary> {
    guard !names.isEmpty else { return [] }
    let all = try target.all() ?? confirmed.map { RedisFunctionLibrary(name: $0, code: $1) }
    return Set(all.filter { names.contains($0.name) })
  }

  /// Makes the libraries equal to the present ones of the source, and checks the result.
  func match(_ wanted: [RedisFunctionLibrary]) throws {
    names.formUnion(wanted.map(\.name))
    let before = try present()
    // Removing comes first, because a function may have moved to another library.
    for library in before.subtracting(wanted) { try remove(library) }
    for library in wanted where !before.contains(library) { try load(library.code) }
    let unequal = try present().symmetricDifference(wanted).map(\.code)
    failed.formIntersection(unequal)
    for code in unequal { report(code, "it differs in the cluster, or between the shards of the source") }
  }

  private func report(_ code: Bytes, _ reason: String) {
    if failed.insert(code).inserted {
      line.warn("not imported: \(RedisFunctionLibrary.title(of: code)): \(reason)")
    }
  }
}
