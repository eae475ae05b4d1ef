import RaftCore

/// The difference between two states of a ``CodableStateMachine``.
package struct CodableStateDiff: CustomStringConvertible {
  /// The number of values that differ.
  package private(set) var count = 0
  /// The path of the first one, with both of its values.
  package private(set) var description = ""

  /// Compares the snapshots of two machines. Returns nil if they are equal, or not of `Codable` machines.
  package init?(expected: Bytes, actual: Bytes) {
    var (one, other) = (SnapshotReader(expected), SnapshotReader(actual))
    guard let expected = try? TableSnapshot.readTree(from: &one, depth: 200),
      let actual = try? TableSnapshot.readTree(from: &other, depth: 200)
    else { return nil }
    compare(expected, actual, at: [])
    if count == 0 { return nil }
  }

  private mutating func compare(_ expected: CodableValueTree?, _ actual: CodableValueTree?, at path: [String])
  {
    guard expected != actual else { return }
    switch (expected, actual) {
    // NaN doesn't equal itself.
    case (.double(let one), .double(let other)) where one.bitPattern == other.bitPattern: return
    case (.fields(let one), .fields(let other)):
      let values = [one, other].map { Dictionary($0.map { ($0.name, $0.value) }) { $1 } }
      for name in Set((one + other).map(\.name)).sorted() {
        compare(values[0][name], values[1][name], at: path + [name])
      }
    case (.list, .list), (.bytes, .bytes):
      let (one, other) = (expected?.elements ?? [], actual?.elements ?? [])
      for position in 0..<max(one.count, other.count) {
        compare(one.dropFirst(position).first, other.dropFirst(position).first, at: path + ["\(position)"])
      }
    default:
      count += 1
      guard count == 1 else { return }
      let place = path.isEmpty ? "" : " first at '\(path.joined(separator: "."))'"
      description = "the states differ\(place): expected \(Self.text(expected)), actual \(Self.text(actual))"
    }
  }

  private static func text(_ value: CodableValueTree?) -> String {
    switch value {
    case .bool(let flag): "\(flag)"
    case .negative(let number): "\(number)"
    case .natural(let number): "\(number)"
    case .double(let number): "\(number)"
    case .string(let text): String(text.prefix(100)).debugDescription
    default: value?.kind ?? "nothing"
    }
  }
}
