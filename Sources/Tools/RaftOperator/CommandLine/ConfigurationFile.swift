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

    var isVolume: Bool { name.lowercased().hasSuffix("volume") }
  }

  private(set) var entries: [Entry] = []
  /// Remarks on text that may have been meant differently.
  private(set) var warnings: [String] = []

  init(at path: String) throws(UsageError) {
    try self.init(try WholeFileReader.text(at: path), named: path)
  }

  init(_ text: String, named path: String) throws(UsageError) {
    let lines = TextFile.lines(of: text).map { TextFile.trimmed($0) }
    guard lines.first(where: { !$0.isEmpty })?.hasPrefix("{") != true else {
      entries = try Self.entries(ofJSON: TextFile.trimmed(lines.joined(separator: "\n")), path)
      return
    }
    var isListOpen = false
    for (number, whole) in lines.enumerated() {
      let line = Self.withoutComment(whole)
      if line.isEmpty || ["---", "[raftnode]"].contains(line) { continue }
      if isListOpen || line.hasPrefix("- "), let last = entries.indices.last {
        let (earlier, item) = (entries[last].value ?? "", isListOpen ? line[...] : line.dropFirst(2))
        entries[last].value = "\(earlier) \(item)"
        // An option here becomes part of the previous value.
        if !isListOpen, Self.isAssignment(item) {
          try object(
            "\(path):\(number + 1): '- ' begins an item of a list; write an option as NAME = VALUE",
            directory: entries[last].isVolume && !earlier.isEmpty ? entries[last].value : nil)
        }
      } else {
        let entry = try Self.entry(line, at: "\(path):\(number + 1)")
        entries.append(entry)
        // A line with a quoted value ends with the quote.
        if entry.isVolume, let value = entry.value, line.hasSuffix(value), Self.hasTrailingText(value) {
          try object(
            "\(entry.place): more than a directory follows \(entry.name); write one option on each line, begin a comment with #, "
              + "or quote the path", directory: value)
        }
        if entry.value == "", line.hasSuffix("="), Self.hasAttachedComment(whole) {
          warnings.append(
            "\(entry.place): \(entry.name) is not set, because # starts a comment; if that is its value, quote it"
          )
        }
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
    return Entry(name: String(name), value: ArgumentParsing.unquoted(value), place: place)
  }

  /// Warns of stray text, or refuses it if it has become part of the name of a new directory. The node would start empty there.
  /// A directory that exists may hold its data.
  private mutating func object(_ remark: String, directory: String?) throws(UsageError) {
    if let directory, access((try? ArgumentParsing.path(directory)) ?? directory, F_OK) != 0 {
      throw UsageError(remark)
    }
    warnings.append(remark)
  }

  /// Returns whether a path is followed by what looks like another option or a comment.
  private static func hasTrailingText(_ path: String) -> Bool {
    path.split(whereSeparator: \.isWhitespace).dropFirst().contains {
      isAssignment($0) || $0.hasPrefix("--") || $0.hasPrefix(";") || $0.hasPrefix("//")
    }
  }

  /// Returns whether a text sets an option, unlike a path or URL that contains `=`.
  private static func isAssignment(_ text: Substring) -> Bool {
    let start = text.prefix { $0 != "/" }
    return start.contains("=") || start.contains(": ")
  }

  private static func hasAttachedComment(_ line: String) -> Bool {
    line.drop { $0 != "#" }.dropFirst().first?.isWhitespace == false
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
      let text = value.kind == .null ? "" : value.string ?? String(decoding: value.text, as: UTF8.self)
      // Programs write 1000000 as 1e+06.
      guard value.kind == .number, text.contains(where: \.isLetter), let number = Double(text) else {
        return text
      }
      return Int(exactly: number)?.description ?? number.description
    }
    return document.members.map { Entry(name: words($0.name), value: words($0.value), place: path) }
  }
}
