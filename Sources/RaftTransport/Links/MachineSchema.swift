/// The names of a state machine's type and fields. They tell another program from another version of the same one.
///
/// Counter-example to a hash of the names: a machine that gains a field, or whose type is renamed, would be refused.
package struct MachineSchema: Hashable, Sendable, CustomStringConvertible {
  /// The maximum size of ``text`` in bytes. A handshake has room for it beside the longest lists of addresses.
  package static let bytesMax = 2_048

  private let type: String
  private let fields: [String]

  /// Returns nil if the names are too long. A part of them could miss the field that another version shares.
  package init?(type: String, fields: [String]) {
    self.init(([type.filter { !$0.isWhitespace }] + Set(fields).sorted()).joined(separator: " "))
  }

  /// Reads a ``text``. Returns nil if it is empty or too long.
  package init?(_ text: String) {
    let names = text.split(whereSeparator: \.isWhitespace).map(String.init)
    guard let first = names.first, text.utf8.count <= Self.bytesMax else { return nil }
    (type, fields) = (first, Array(names.dropFirst()))
  }

  /// The type and the fields, separated by blanks.
  package var text: String { ([type] + fields).joined(separator: " ") }

  /// The beginning of the names, short enough for a refusal to hold two.
  package var description: String {
    let whole = "\(type)(\(fields.joined(separator: ", ")))"
    return whole.utf8.count <= 120 ? whole : String(decoding: whole.utf8.prefix(120), as: UTF8.self) + "…"
  }

  /// Returns whether the machines share the name of their type, or that of a field.
  package func fits(_ other: MachineSchema) -> Bool {
    type == other.type || !Set(fields).isDisjoint(with: other.fields)
  }
}
