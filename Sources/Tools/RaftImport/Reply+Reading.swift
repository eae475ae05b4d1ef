import RaftCore
import RaftKVClient
import RaftOperator
import RaftText

extension Reply {
  /// The bytes of a status, or of a bulk string.
  var content: Bytes? {
    switch self {
    case .bulk(let bytes): bytes
    case .status(let text): Bytes(text.utf8)
    default: nil
    }
  }

  /// The items of a list. In those of a map, names and values alternate.
  var items: [Reply] {
    switch self {
    case .array(let items): items
    case .map(let pairs): pairs.flatMap { [$0.key, $0.value] }
    default: []
    }
  }

  /// The text of an error, without control characters. It ends up on a terminal, and may quote a key.
  var failure: String? {
    guard case .error(let text) = self else { return nil }
    return text.escapingControls { _ in "?" }
  }

  var string: String? { content.map { String(decoding: $0, as: UTF8.self) } }
  var number: Int64? { if case .integer(let number) = self { number } else { nil } }
  /// The number, unless it's negative.
  var unsigned: UInt64? { number.flatMap { UInt64(exactly: $0) } }
  /// The approximate number of bytes.
  var size: Int { items.reduce(content?.count ?? 0) { $0 + $1.size + 16 } }

  /// Returns a value of an array in which names and values alternate.
  subscript(name: String) -> Reply {
    stride(from: 1, to: items.count, by: 2).first { items[$0 - 1].string == name }.map { items[$0] } ?? .null
  }

  /// Returns the answer, unless it's an error.
  @discardableResult
  func granted(_ request: @autoclosure () -> String) throws(NodeError) -> Reply {
    guard let failure else { return self }
    throw .notInTime("the import needs \(request()), which is refused: \(failure)")
  }

  /// Returns a field of a reply to INFO.
  func field(_ name: String) -> String? {
    content?.split { $0 == 0x0D || $0 == 0x0A }.first { $0.starts(with: "\(name):".utf8) }
      .map { String(decoding: $0.dropFirst(name.utf8.count + 1), as: UTF8.self) }
  }
}

extension NodeReply {
  /// The text of an error, without control characters.
  var refusal: String? { self["error"]?["message"]?.string?.escapingControls { _ in "?" } }
}

extension [Bytes] {
  /// Creates a command from words that are separated by spaces.
  init(command text: String) { self = text.utf8.split(separator: 0x20).map { Bytes($0) } }
}
