import RaftCore
import RaftKVClient
import RaftServer
import RaftText

/// The two versions of a key in the answer to a `diff`.
struct KeyDifference {
  /// The most lines of a text that are compared one by one, which takes quadratic time.
  private static var linesMax: Int { 5_000 }

  private let row: JSONSlice
  private let from: ReportedVersion
  private let to: ReportedVersion

  init?(_ row: JSONSlice) {
    guard let from = ReportedVersion(row["from"]), let to = ReportedVersion(row["to"]) else { return nil }
    (self.row, self.from, self.to) = (row, from, to)
  }

  var json: String { String(decoding: row.text, as: UTF8.self) }
  var isRevertible: Bool { from.otherType == nil && to.otherType == nil }

  /// Returns the difference in the style of a unified diff.
  ///
  /// - Parameter isReversed: Whether it leads from the later version to the earlier one, as a revert does.
  func text(isReversed: Bool) -> String {
    let (old, new) = isReversed ? (to, from) : (from, to)
    let key =
      row["key"]?.string.map(ScanPage.shown) ?? JSONValue(["base64": row["key_base64"]?.string]).legibleText
    return (["--- \(key) (\(old.origin))", "+++ \(key) (\(new.origin))"] + Self.lines(old, new)).joined(
      separator: "\n")
  }

  private static func lines(_ old: ReportedVersion, _ new: ReportedVersion) -> [String] {
    var lines: [String] = []
    if let first = old.document, let second = new.document {
      compare(first, second, at: "$", into: &lines)
    } else if let first = old.value?.string, let second = new.value?.string {
      lines = compare(texts: first, second)
    }
    // The rest differs only in its expiry, its spacing or the order of its members, or has no parts.
    guard lines.isEmpty else { return lines }
    return (old.isAbsent ? [] : ["- \(old.summary)"]) + (new.isAbsent ? [] : ["+ \(new.summary)"])
  }

  /// Adds the values that differ, each with its JSONPath.
  static func compare(_ old: JSONValue?, _ new: JSONValue?, at path: String, into lines: inout [String]) {
    guard old != new else { return }
    if let first = old?.members, let second = new?.members {
      let values = [first, second].map { Dictionary($0.map { (Bytes($0.name.utf8), $0.value) }) { $1 } }
      var seen = Set<Bytes>()
      for name in (first + second).map(\.name) where seen.insert(Bytes(name.utf8)).inserted {
        let isPlain =
          name.first?.isNumber == false
          && name.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || $0 == "_") }
        let step = isPlain ? ".\(name)" : "[\(name.json.legibleText)]"
        compare(values[0][Bytes(name.utf8)], values[1][Bytes(name.utf8)], at: path + step, into: &lines)
      }
    } else if let first = old?.elements, let second = new?.elements {
      for index in 0..<max(first.count, second.count) {
        compare(
          first.dropFirst(index).first, second.dropFirst(index).first, at: "\(path)[\(index)]", into: &lines)
      }
    } else {
      if let old { lines.append("- \(path): \(old.legibleText)") }
      if let new { lines.append("+ \(path): \(new.legibleText)") }
    }
  }

  /// Returns the lines that differ, each with its number; none unless both texts have several lines.
  static func compare(texts old: String, _ new: String) -> [String] {
    let parts = [old, new].map {
      Bytes($0.utf8).split(separator: UInt8(ascii: "\n"), omittingEmptySubsequences: false)
    }
    guard parts.allSatisfy({ (2...linesMax).contains($0.count) }) else { return [] }
    let changes = parts[1].difference(from: parts[0]).map {
      change -> (offset: Int, order: Int, line: ArraySlice<UInt8>) in
      switch change {
      case .remove(let offset, let line, _): (offset, 0, line)
      case .insert(let offset, let line, _): (offset, 1, line)
      }
    }
    return changes.sorted { ($0.offset, $0.order) < ($1.offset, $1.order) }.map {
      "\($0.order == 0 ? "-" : "+") \($0.offset + 1): \(String(decoding: $0.line, as: UTF8.self).json.legibleText)"
    }
  }
}
