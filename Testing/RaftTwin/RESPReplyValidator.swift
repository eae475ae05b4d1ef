import RaftCore
import RaftKV

/// A strict parser of replies in RESP2 and RESP3. It shares no code with the node's writer or its clients.
package struct RESPReplyValidator {
  private var rest: ArraySlice<UInt8>
  private let version: Int

  /// Checks that a node writes each reply as exactly one value, in both versions of the protocol.
  package static func check(_ replies: [Reply]) throws(FuzzFailure) {
    for reply in replies {
      for version in [2, 3] {
        let bytes = RESPWriter.encoded(reply, version: version)
        guard accepts(bytes, version: version) else {
          let text = String(decoding: bytes.prefix(300), as: UTF8.self).debugDescription
          throw FuzzFailure(reason: "a reply is malformed in RESP\(version): \(text)")
        }
      }
    }
  }

  package static func accepts(_ bytes: Bytes, version: Int) -> Bool {
    var parser = RESPReplyValidator(rest: bytes[...], version: version)
    return parser.takeValue() && parser.rest.isEmpty
  }

  private mutating func takeValue() -> Bool {
    guard let mark = rest.popFirst(), let end = rest.firstIndex(where: { $0 == 0x0D || $0 == 0x0A }),
      let head = takeLine(length: end - rest.startIndex)
    else { return false }
    let line = String(decoding: head, as: UTF8.self)
    let number = Int(line).flatMap { String($0) == line ? $0 : nil }
    switch (Unicode.Scalar(mark), version, number) {
    case ("+", _, _), ("-", _, _), (":", _, .some), ("$", 2, -1), ("*", 2, -1): return true
    case ("$", _, let length?): return takeLine(length: length) != nil
    case ("*", _, let count?), ("~", 3, let count?): return takeValues(count)
    case ("%", 3, let count?): return takeValues(count) && takeValues(count)
    case ("=", 3, let length?): return takeLine(length: length)?.dropFirst(3).first == UInt8(ascii: ":")
    case ("_", 3, _): return line.isEmpty
    case ("#", 3, _): return line == "t" || line == "f"
    case (",", 3, _): return ["inf", "-inf", "nan"].contains(line) || Self.isDecimal(head)
    default: return false
    }
  }

  private mutating func takeValues(_ count: Int) -> Bool {
    count >= 0 && (0..<count).allSatisfy { _ in takeValue() }
  }

  private mutating func takeLine(length: Int) -> ArraySlice<UInt8>? {
    guard length >= 0, length <= rest.count - 2 else { return nil }
    let end = rest.startIndex + length
    defer { rest = rest[(end + 2)...] }
    return rest[end] == 0x0D && rest[end + 1] == 0x0A ? rest[..<end] : nil
  }

  private static func isDecimal(_ text: ArraySlice<UInt8>) -> Bool {
    var rest = text
    func take(oneOf bytes: String) -> Bool {
      rest.first.map { bytes.utf8.contains($0) } == true && rest.popFirst() != nil
    }
    func takeDigits(isSigned: Bool) -> Bool {
      if isSigned { _ = take(oneOf: "+-") }
      let before = rest.count
      rest = rest.drop { $0 >= 0x30 && $0 <= 0x39 }
      return rest.count < before
    }
    guard takeDigits(isSigned: true) else { return false }
    if take(oneOf: "."), !takeDigits(isSigned: false) { return false }
    if take(oneOf: "eE"), !takeDigits(isSigned: true) { return false }
    return rest.isEmpty
  }
}
