import RaftCore
import RaftKVMachine

/// The libraries of functions that go into an export, and those that don't. Redis has only one set of them, which all its
/// clients call.
package struct ExportedLibraries {
  private(set) var texts: [Bytes] = []
  /// The libraries of namespaces that a whole export lacks. In the file, all clients would run their code.
  package private(set) var ofNamespaces: [(namespace: Bytes, name: Bytes)] = []
  /// The shared libraries for which the namespace has its own of the same name. They are no omission, because a confined user's
  /// next `FUNCTION LOAD REPLACE` leaves such a pair behind, and its nightly export would then begin to fail.
  package private(set) var replaced: [Bytes] = []
  /// The other shared libraries that the export of one namespace lacks, because that has a function of the same name.
  /// Redis would refuse the whole file.
  package private(set) var shadowed: [Bytes] = []
  /// The number of shared libraries that are left out because the namespace has an owner, who can't read their code.
  package private(set) var hiddenCount = 0

  /// - Parameter only: The namespace that is exported; nil for a whole export.
  init(in records: IndexedSnapshotFile, only: Bytes?) throws {
    let shared = try Self.libraries(of: .shared, in: records)
    guard let only else {
      texts = shared.map(\.text)
      try records.scan(StoredTable.namespaceCode.prefix) { rest, _ in
        guard let (namespace, key) = CodeScope.split(StoredTable.namespaceCode.prefix + rest),
          case let prefix = StoredTable.libraries.prefix, key.starts(with: prefix)
        else { return }
        ofNamespaces.append((namespace, Bytes(key.dropFirst(prefix.count))))
      }
      return
    }
    let own = try Self.libraries(of: CodeScope(namespace: only), in: records)
    texts = own.map(\.text)
    var hasOwner = false
    try records.scan(StoredTable.users.prefix) {
      if try User(decoding: $1).ownedNamespace == only { hasOwner = true }
    }
    guard !hasOwner else {
      hiddenCount = shared.count
      return
    }
    let (names, functions) = (Set(own.map(\.name)), Set(own.flatMap(\.functions)))
    for library in shared {
      if names.contains(library.name) {
        replaced.append(library.name)
      } else if !functions.isDisjoint(with: library.functions) {
        shadowed.append(library.name)
      } else {
        texts.append(library.text)
      }
    }
  }

  /// The number of libraries that the file lacks, although they belong to what is exported.
  var omissions: Int { ofNamespaces.count + shadowed.count }

  /// Returns the libraries, with the names of their functions in lowercase, because Redis ignores their case.
  private static func libraries(of scope: CodeScope, in records: IndexedSnapshotFile) throws -> [(
    name: Bytes, text: Bytes, functions: [String]
  )] {
    var functions: [Bytes: [String]] = [:]
    try records.scan(scope.prefix(of: .functions)) { name, record in
      functions[Bytes(record.dropFirst()), default: []].append(
        String(decoding: name, as: UTF8.self).lowercased())
    }
    var libraries: [(name: Bytes, text: Bytes, functions: [String])] = []
    try records.scan(scope.prefix(of: .libraries)) { name, text in
      libraries.append((Bytes(name), text, functions[Bytes(name)] ?? []))
    }
    return libraries
  }
}
