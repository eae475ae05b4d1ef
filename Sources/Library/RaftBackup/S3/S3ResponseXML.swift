import RaftCore

/// The text of the elements in an object store's response.
///
/// It supports only what such responses contain, which is elements, text and the five entities. It does not
/// check that elements are closed in the right order.
package struct S3ResponseXML {
  /// A text, with the names of its enclosing elements from the root inward.
  package struct TextElement: Hashable {
    package var path: [String]
    package var text: String
  }

  /// The name of the root element, or an empty string if there is none.
  package private(set) var root = ""
  /// All elements that contain text, in order.
  package private(set) var entries: [TextElement] = []
  /// Whether the root element is closed.
  package private(set) var isWhole = false
  private static let depthMax = 16

  package init(_ content: Bytes) {
    var path: [String] = []
    var position = 0
    while position < content.count, !isWhole {
      guard content[position] == UInt8(ascii: "<") else {
        let end = content[position...].firstIndex(of: UInt8(ascii: "<")) ?? content.count
        let text = content[position..<end]
        if !path.isEmpty, text.contains(where: { $0 > 0x20 }) {
          entries.append(TextElement(path: path, text: Self.decoded(text)))
        }
        position = end
        continue
      }
      guard let end = content[position...].firstIndex(of: UInt8(ascii: ">")) else { return }
      let tag = content[(position + 1)..<end]
      position = end + 1
      switch tag.first {
      case UInt8(ascii: "?"), UInt8(ascii: "!"), nil: continue
      case UInt8(ascii: "/"):
        _ = path.popLast()
        isWhole = path.isEmpty
      default:
        let name = String(decoding: tag.prefix { $0 > 0x20 && $0 != UInt8(ascii: "/") }, as: UTF8.self)
        if path.isEmpty { root = name }
        guard tag.last != UInt8(ascii: "/") else {
          isWhole = path.isEmpty
          continue
        }
        guard path.count < Self.depthMax else { return }
        path.append(name)
      }
    }
  }

  /// The first text with this path below the root element.
  package subscript(_ path: String...) -> String? {
    entries.first { $0.path.dropFirst().elementsEqual(path) }?.text
  }

  /// Returns all texts with this path below the root element.
  package func all(_ path: String...) -> [String] {
    entries.filter { $0.path.dropFirst().elementsEqual(path) }.map(\.text)
  }

  private static func decoded(_ text: ArraySlice<UInt8>) -> String {
    let text = String(decoding: text, as: UTF8.self)
    guard text.contains("&") else { return text }
    var decoded = ""
    var rest = text[...]
    while let start = rest.firstIndex(of: "&") {
      decoded += rest[..<start]
      guard let end = rest[start...].firstIndex(of: ";") else { return decoded + rest[start...] }
      decoded += character(rest[rest.index(after: start)..<end])
      rest = rest[rest.index(after: end)...]
    }
    return decoded + rest
  }

  private static func character(_ entity: Substring) -> String {
    switch entity {
    case "amp": return "&"
    case "lt": return "<"
    case "gt": return ">"
    case "quot": return "\""
    case "apos": return "'"
    default:
      let number =
        entity.hasPrefix("#x") ? UInt32(entity.dropFirst(2), radix: 16) : UInt32(entity.dropFirst(1))
      return number.flatMap { Unicode.Scalar($0) }.map { String($0) } ?? "?"
    }
  }
}
