import RaftCore
import RaftStore

import struct RaftSystem.ByteArrayBuilder

/// The place where scripts and functions are stored: the tables that all namespaces share, or those of one namespace.
///
/// A key in ``StoredTable/namespaceCode`` has the namespace as in ``StoredTable/values``, the number of the shared table
/// (1 byte), and the rest of a key of that table. The record with the number 0 has the size of the namespace's functions
/// (8 bytes, little-endian). The table needs feature level 11.
package struct CodeScope: Hashable, Sendable {
  /// The namespace; nil for the shared tables.
  package let namespace: Bytes?

  package static var shared: CodeScope { CodeScope(namespace: nil) }

  package init(namespace: Bytes?) { self.namespace = namespace }

  /// Returns the start of the keys of ``StoredTable/scripts``, ``StoredTable/libraries`` or ``StoredTable/functions``.
  package func prefix(of table: StoredTable) -> Bytes {
    namespace.map { Self.start(of: $0) + [table.rawValue] } ?? table.prefix
  }

  /// Returns the first key after those.
  func end(of table: StoredTable) -> Bytes {
    namespace.map { Self.start(of: $0) + [table.rawValue + 1] } ?? table.end
  }

  /// Returns a key of such a table. Every call of a script needs one, so a short key allocates no memory.
  @inline(__always)
  func key(_ name: some ByteString, in table: StoredTable) -> InlineBytes {
    let prefix = prefix(of: table)
    return InlineBytes(upTo: prefix.count + name.count) { key in
      key.append(prefix)
      key.append(string: name)
    }
  }

  private static func start(of namespace: Bytes) -> Bytes {
    KeyLayout.range(of: namespace, in: .namespaceCode).lower
  }

  /// Returns the key of the record with the size of a namespace's functions.
  static func sizeKey(of namespace: Bytes) -> Bytes { start(of: namespace) + [0] }

  /// Returns that size in bytes. A snapshot may claim any number.
  static func functionBytes(of namespace: Bytes, in backend: NodeBackend) -> Int {
    Int(min(backend.number(at: sizeKey(of: namespace)), 1 << 40))
  }

  /// The key of the record with the size of a namespace's scripts (8 bytes, little-endian), from feature level 12. It lies among
  /// the scripts, so that it goes with them. No digest starts like it.
  var scriptSizeKey: Bytes { prefix(of: .scripts) + [UInt8(ascii: "r")] }

  /// Returns that size in bytes. A snapshot may claim any number.
  static func scriptBytes(of namespace: Bytes, in backend: NodeBackend) -> Int {
    Int(min(backend.number(at: CodeScope(namespace: namespace).scriptSizeKey), 1 << 40))
  }

  /// Returns the size of a namespace's functions and scripts.
  static func usage(of namespace: Bytes, in backend: NodeBackend) -> NamespaceUsage {
    NamespaceUsage(
      functionBytes: functionBytes(of: namespace, in: backend),
      scriptBytes: scriptBytes(of: namespace, in: backend))
  }

  /// Returns the first namespaces that have functions.
  static func namespacesWithFunctions(limit: Int, in backend: NodeBackend) -> [Bytes] {
    var (names, lower) = ([Bytes](), StoredTable.namespaceCode.prefix)
    for _ in 0..<limit {
      var next: Bytes?
      backend.scan(from: lower, to: StoredTable.namespaceCode.end, upTo: 0) { key, _ in
        next = key
        return false
      }
      guard let (name, rest) = next.flatMap(KeyLayout.splitNamespace) else { break }
      if rest.first == 0 { names.append(name) }
      lower = KeyLayout.range(of: name, in: .namespaceCode).upper
    }
    return names
  }

  /// Returns the namespace of a key in ``StoredTable/namespaceCode``, and the key that the record would have if it were shared.
  package static func split(_ stored: Bytes) -> (namespace: Bytes, sharedKey: Bytes)? {
    KeyLayout.splitNamespace(stored).map {
      ($0.namespace, Bytes(stored.prefix(StoredTable.prefixBytes - 1)) + $0.rest)
    }
  }
}
