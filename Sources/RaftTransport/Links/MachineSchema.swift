/// The names of a state machine's type and fields. They tell another program from another version of the same one.
///
/// Counter-example to a hash of the names: a machine that gains a field, or whose type is renamed, would be refused.
package struct MachineSchema: Hashable, Sendable, CustomStringConvertible {
  /// The maximum size of ``text`` in bytes. A handshake has room for it beside the longest lists of addresses.
  package static let bytesMax = 2_048

  private let type: String
  private let fields: [String]
  /// The words for tables, as in `table:2:accounts`. Older versions take them for fields.
  private let tableWords: [String]

  /// Returns nil if the names are too long. A part of them could miss the field that another version shares.
  package init?(type: String, fields: [String], tables: [(name: String, version: Int)] = []) {
    let words =
      Set(fields).sorted() + tables.map { "table:\($0.version):\($0.name.filter { !$0.isWhitespace })" }
    self.init(([type.filter { !$0.isWhitespace }] + words).joined(separator: " "))
  }

  /// Reads a ``text``. Returns nil if it is empty or too long.
  package init?(_ text: String) {
    let names = text.split(whereSeparator: \.isWhitespace).map(String.init)
    guard let first = names.first, text.utf8.count <= Self.bytesMax else { return nil }
    (type, fields) = (first, names.dropFirst().filter { !$0.hasPrefix("table:") })
    tableWords = names.dropFirst().filter { $0.hasPrefix("table:") }
  }

  /// The type and the fields, separated by blanks.
  package var text: String { ([type] + fields + tableWords).joined(separator: " ") }

  /// The beginning of the names, short enough for a refusal to hold two.
  package var description: String {
    let whole = "\(type)(\(fields.joined(separator: ", ")))"
    return whole.utf8.count <= 120 ? whole : String(decoding: whole.utf8.prefix(120), as: UTF8.self) + "…"
  }

  /// Returns whether the machines share the name of their type, or that of a field.
  package func fits(_ other: MachineSchema) -> Bool {
    type == other.type || !Set(fields).isDisjoint(with: other.fields)
  }

  /// The name of each table, and the first version of the machine in which it is one.
  package var tables: [(name: String, version: Int)] {
    tableWords.map { $0.split(separator: ":", maxSplits: 2) }.compactMap { parts in
      parts.count == 3 ? Int(parts[1]).map { (String(parts[2]), $0) } : nil
    }
  }

  /// Returns whether a path of fields is no table here, although its first field exists.
  package func mayHaveDictionary(named name: String) -> Bool {
    !tables.contains { $0.name == name } && fields.contains { name == $0 || name.hasPrefix($0 + ".") }
  }

  /// Returns the reason why the machines would give a command that throws different effects; nil if there is none.
  ///
  /// - Parameters:
  ///   - versions: The versions of this machine and of the other, as far as they are known.
  ///   - isStrict: Whether a nested table counts as a dictionary in a machine that lacks it. Only the first field is known.
  package func tableConflict(
    with other: MachineSchema, versions: (own: Int, other: Int) = (1, 1), isStrict: Bool = false
  ) -> String? {
    for (one, second, reached) in [(self, other, versions.other), (other, self, versions.own)] {
      for (name, version) in one.tables {
        if let known = second.tables.first(where: { $0.name == name })?.version {
          guard known != version else { continue }
          return
            "'\(name)' is a table from version \(version) in one build of \(type), and from version \(known) in "
            + "another. An entry of convertedTables must never change"
        }
        guard version <= max(reached, 1),
          isStrict ? second.mayHaveDictionary(named: name) : second.fields.contains(name)
        else { continue }
        return
          "'\(name)' is a Table in one build of \(type), and not in another. To convert a Dictionary, or to add a table "
          + "to a nested struct, raise \(type).version, and declare the new number in convertedTables"
      }
    }
    return nil
  }
}
