import RaftCore
import RaftKVMachine
import RaftText

/// The rule for the names of namespaces that have users or settings: any bytes, up to a length.
package enum NamespaceName {
  package static var requirement: String { "must have 1 to \(NamespaceSettings.nameBytesMax) bytes" }

  /// Returns a name as nodes store it, which differs only for database 0; nil if it's invalid.
  package static func stored(_ name: Bytes) -> Bytes? {
    guard (1...NamespaceSettings.nameBytesMax).contains(name.count) else { return nil }
    return name == [UInt8(ascii: "0")] ? NumberedDatabases.first : name
  }

  package static func isValid(_ name: String) -> Bool { stored(Bytes(name.utf8)) != nil }

  /// Returns the rule of `ACL SETUSER` that allows a namespace.
  package static func rule(for name: String) -> String {
    "db=" + String(decoding: escaped(Bytes(name.utf8)), as: UTF8.self)
  }

  /// Returns a name as a rule has it. Spaces separate rules, and commas names, so those and control characters become `\xNN`.
  static func escaped(_ name: Bytes) -> Bytes {
    name.indices.flatMap { index -> Bytes in
      let byte = name[index]
      guard byte <= 0x20 || byte == UInt8(ascii: ",") || escape(atStartOf: name[index...]) != nil else {
        return [byte]
      }
      return Bytes(#"\x"#.utf8) + [byte].hexadecimal
    }
  }

  static func unescaped(_ text: ArraySlice<UInt8>) -> Bytes {
    var (name, rest) = (Bytes(), text)
    while let first = rest.first {
      let byte = escape(atStartOf: rest)
      name.append(byte ?? first)
      rest = rest.dropFirst(byte == nil ? 1 : 4)
    }
    return name
  }

  private static func escape(atStartOf text: ArraySlice<UInt8>) -> UInt8? {
    guard text.count >= 4, text.starts(with: #"\x"#.utf8) else { return nil }
    return Bytes(hexadecimal: text.dropFirst(2).prefix(2))?.first
  }
}
