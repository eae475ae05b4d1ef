import RaftCore
import RaftKVClient
import RaftOperator

/// The libraries of functions in the cluster that an import reads and changes.
struct TargetLibraries {
  private let target: ImportTarget
  /// The namespace whose own libraries an admin manages; nil for those that FUNCTION reaches with the import's login.
  private let namespace: String?

  init(_ target: ImportTarget, privateTo namespace: String?) {
    (self.target, self.namespace) = (target, namespace)
  }

  /// Returns nil if the user may not run FUNCTION LIST.
  func all() throws -> [RedisFunctionLibrary]? {
    guard let namespace else {
      let answer = try run(RedisFunctionLibrary.listing)
      return answer.failure == nil ? RedisFunctionLibrary.all(in: answer) : nil
    }
    let reply = try target.ask(json: [.namespace("show", namespace)])[0]
    return try NamespaceContents(reply, from: target.address).libraries.map {
      RedisFunctionLibrary(name: $0.name, code: $0.code)
    }
  }

  /// Loads or replaces a library, and returns the reason if that is refused.
  func load(_ code: Bytes) throws -> String? {
    guard let namespace else { return try run([Bytes](command: "FUNCTION LOAD REPLACE") + [code]).failure }
    return try target.ask(json: [.load(library: code, into: namespace)])[0].refusal
  }

  /// Deletes a library, and returns the reason if it is still there.
  func delete(_ name: Bytes) throws -> String? {
    let failure =
      if let namespace {
        try target.ask(json: [.unload(library: name, from: namespace)])[0].refusal
      } else {
        try run([Bytes](command: "FUNCTION DELETE") + [name]).failure
      }
    return failure?.hasSuffix("not found") == true ? nil : failure
  }

  private func run(_ command: [Bytes]) throws -> Reply {
    // A user who is confined to another database may run no command in database 0.
    let database = try target.state(of: 0).refusal == nil ? 0 : target.usableDatabases(nil).first ?? 0
    return try target.run([(database, command)])[0]
  }
}
