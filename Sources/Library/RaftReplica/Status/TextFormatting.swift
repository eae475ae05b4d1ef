import RaftText

/// Formats quantities and lists as text.
package enum TextFormatting {
  /// `250 ms`, `12 s`, `5 min`, `3 h`, `2 days`.
  package static func time(_ milliseconds: UInt64) -> String {
    switch milliseconds {
    case ..<1_000: "\(milliseconds) ms"
    case ..<120_000: "\(milliseconds / 1_000) s"
    case ..<7_200_000: "\(milliseconds / 60_000) min"
    case ..<172_800_000: "\(milliseconds / 3_600_000) h"
    default: "\(milliseconds / 86_400_000) days"
    }
  }

  package static func ago(_ milliseconds: UInt64) -> String { "\(time(milliseconds)) ago" }

  /// `512 KB`, `31 MB`, `12 GB`.
  package static func bytes(_ count: UInt64) -> String {
    switch count {
    case ..<1_000_000: "\(count / 1_000) KB"
    case ..<10_000_000_000: "\(count / 1_000_000) MB"
    default: "\(count / 1_000_000_000) GB"
    }
  }

  /// `1 key`, `2 keys`.
  package static func count(_ number: some BinaryInteger, _ noun: String, _ plural: String? = nil) -> String {
    "\(number) \(number == 1 ? noun : plural ?? noun + "s")"
  }

  /// Returns a command line, quoted for a shell.
  package static func command(_ words: String...) -> String {
    words.map(\.shellWord).joined(separator: " ")
  }

  package static func progress(_ transfer: NodeStatus.SnapshotTransfer) -> String {
    guard let bytes = transfer.bytes, bytes > 0 else { return "not ready yet" }
    return "\(transfer.sentBytes) of \(bytes) bytes (\(transfer.sentBytes * 100 / bytes) %)"
  }

  /// `a`, `a and b`, `a, b and c`.
  package static func list(_ items: [String]) -> String {
    guard items.count > 1, let last = items.last else { return items.first ?? "none" }
    return items.dropLast().joined(separator: ", ") + " and " + last
  }
}
