/// The configurations in the retained log. The last one is in force, committed or not (thesis §4.1). If it is
/// truncated, the one before it is in force again.
@usableFromInline
struct ConfigurationLog: Sendable {
  /// The configurations, in ascending order by index. The first one is at or before the log's base, so the
  /// list is never empty.
  private var entries: [IndexedConfiguration]

  init(base: IndexedConfiguration) { entries = [base] }

  /// The configuration in force, and its position.
  @usableFromInline var current: IndexedConfiguration { entries[entries.count - 1] }
  @usableFromInline var currentIndex: LogIndex { current.index }

  /// Returns the configuration in the entry at exactly `index`, if there is one.
  func configuration(at index: LogIndex) -> Configuration? {
    entries.last { $0.index == index }?.configuration
  }

  /// Returns the configuration in force at `index`, which must not be before the first one.
  @usableFromInline
  func inForce(at index: LogIndex) -> IndexedConfiguration? { entries.last { $0.index <= index } }

  /// Returns whether `id` votes in the configuration in force at `index` or in any later one.
  func isVoter(_ id: NodeID, since index: LogIndex) -> Bool {
    for entry in entries.reversed() {
      if entry.configuration.isVoter(id) { return true }
      if entry.index <= index { return false }
    }
    return false
  }

  mutating func append(_ configuration: IndexedConfiguration) {
    assert(configuration.index > current.index, "configurations are appended in order")
    entries.append(configuration)
  }

  /// Truncates the log. Returns whether this changed the configuration in force.
  mutating func truncate(after index: LogIndex) -> Bool {
    let count = entries.count
    while entries.count > 1, current.index > index { entries.removeLast() }
    return entries.count != count
  }

  mutating func compact(through index: LogIndex) {
    while entries.count > 1, entries[1].index <= index { entries.removeFirst() }
  }
}
