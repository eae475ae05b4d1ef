import RaftCore
import RaftJSON
import RaftProcess
import RaftSystem

/// The options in a file: one on each line, as `name = value`. The flat forms of TOML, YAML, JSON,
/// `redis.conf` and files of environment variables mean the same.
struct ConfigurationFile {
  struct Entry: Hashable {
    /// The name as written.
    let name: String
    /// The value; nil if the line has only a name.
    var value: String?
    /// The file and the line.
    let place: String
  }

  private(set) var entries: [Entry] = []

  init(at path: String) throws(UsageError) { try self.init(try FileContent.smallFile(at: path), named: path) }

  init(_ bytes: Bytes, named path: String) throws(UsageError) {
    let lines = TextFile.lines(of: bytes).map { TextFile.trimmed($0) }
    guard lines.first(where: { !$0.isEmpty })?.hasPrefix("{") != true else {
      entries = try Self.entries(ofJSON: TextFile.trimmed(lines.joined(separator: "\n")), path)
      return
    }
    var isListOpen = false
    for (number, whole) in lines.enumerated() {
      let line = Self.withoutComment(whole)
      if line.isEmpty || ["---", "[raftnode]"].contains(line) { continue }
      if isListOpen || line.hasPrefix("- "), let last = entries.indices.last {
        entries[last].value = "\(entries[last].value ?? "") \(isListOpen ? line[...] : line.dropFirst(2))"
      } else {
        entries.append(try Self.entry(line, at: "\(path):\(number + 1)"))
      }
      let value = entries.last?.value ?? ""
      isListOpen = value.hasPrefix("[") && value.count { $0 == "[" } > value.count { $0 == "]" }
    }
    if isListOpen, let last = entries.last { throw UsageError("\(last.place): the list has no closing ]") }
  }

  private static func entry(_ whole: String, at place: String) throws(UsageError) -> Entry {
    let line = whole.hasPrefix("export ") ? TextFile.trimmed(whole.dropFirst(7)) : whole
    let name = line.prefix { !"=:".contains($0) && !$0.isWhitespace }
    // The line may be part of a key, so the message doesn't repeat it.
    guard !name.isEmpty, !name.hasPrefix("---"),
      name.allSatisfy({ $0.isLetter || $0.isNumber || "-_".contains($0) })
    else { throw UsageError("\(place): the line is not an option; write NAME = VALUE") }
    var rest = line[name.endIndex...].drop(while: \.isWhitespace)
    guard !rest.isEmpty else { return Entry(name: String(name), value: nil, place: place) }
    // In `listen :5000`, the colon belongs to the value.
    if rest.first == "=" || rest.hasPrefix(": ") || (rest.first == ":" && rest.startIndex == name.endIndex) {
      rest.removeFirst()
    }
    let value = TextFile.trimmed(rest)
    if let quote = value.first, "\"'".contains(quote), value.count(where: { $0 == quote }) % 2 == 1 {
      throw UsageError("\(place): the value of \(name) has no closing quote")
    }
    return Entry(name: String(name), value: TypedText.unquoted(value), place: place)
  }

  /// Removes a comment, which begins with `#` at the start of a word and outside of quotes.
  static func withoutComment(_ line: String) -> String {
    guard !line.hasPrefix(";"), !line.hasPrefix("//") else { return "" }
    var (quote, previous) = (Character?.none, Character(" "))
    for position in line.indices {
      let character = line[position]
      if character == quote {
        quote = nil
      } else if quote == nil, character == "#", previous.isWhitespace {
        return TextFile.trimmed(line[..<position])
      } else if quote == nil, "\"'".contains(character), !previous.isLetter {
        quote = character
      }
      previous = character
    }
    return line
  }

  private static func entries(ofJSON text: String, _ path: String) throws(UsageError) -> [Entry] {
    guard let document = NodeReply.document(Bytes(text.utf8)) else {
      throw UsageError("\(path) begins with '{', but is not one JSON object")
    }
    func words(_ range: Range<Int>) -> String {
      let value = JSONSlice(document.text, at: range)
      return value.kind == .null ? "" : value.string ?? String(decoding: value.text, as: UTF8.self)
    }
    return document.members.map { Entry(name: words($0.name), value: words($0.value), place: path) }
  }
}
