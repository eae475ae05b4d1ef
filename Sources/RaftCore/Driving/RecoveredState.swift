/// The state that a node starts from, either read from its log store or created when bootstrapping a cluster.
public struct RecoveredState<Payload: Sendable>: Sendable {
  /// The term and vote.
  public var hardState: HardState
  /// The entry before the first one in `entries`. This is the last one that a snapshot covers, or
  /// ``EntryID/zero``.
  public var base: EntryID
  /// The configuration in force at `base`. Nil if the log goes back to the bootstrap entry, which contains
  /// it.
  public var baseConfiguration: IndexedConfiguration?
  /// The retained log.
  public var entries: [Entry<Payload>]
  /// The highest index known to be committed. It may lag behind `appliedIndex`, because applied entries
  /// always count as committed.
  public var commitIndex: LogIndex
  /// The highest index that the state machine already reflects. At least the index of `base`.
  public var appliedIndex: LogIndex
  /// The newest snapshot that can be sent to peers, if any. It ends between `base` and `appliedIndex`.
  public var snapshot: Snapshot?
  /// Whether acknowledged entries may be missing from the end of the log, because the machine failed before
  /// writes were synced.
  public var mayLackEntries = false
  /// The index through which `entries` may lack their commands, which have stayed in the store.
  package var unloadedIndex = LogIndex.zero

  /// Creates a description of recovered state.
  public init(
    hardState: HardState, base: EntryID, baseConfiguration: IndexedConfiguration?, entries: [Entry<Payload>],
    commitIndex: LogIndex, appliedIndex: LogIndex, snapshot: Snapshot? = nil
  ) {
    self.hardState = hardState
    self.base = base
    self.baseConfiguration = baseConfiguration
    self.entries = entries
    self.commitIndex = commitIndex
    self.appliedIndex = appliedIndex
    self.snapshot = snapshot
  }

  /// Returns the initial state of every member of a new cluster. The configuration is entry 1 of term 1, and
  /// counts as committed because all members hold the same one.
  public static func founding(_ configuration: Configuration) -> RecoveredState {
    let id = EntryID(term: Term(1), index: LogIndex(1))
    let entry = Entry<Payload>(
      id: id, content: .configuration(configuration), bytes: UInt32(configuration.encoded().count))
    return RecoveredState(
      hardState: HardState(term: id.term, votedFor: nil), base: .zero, baseConfiguration: nil,
      entries: [entry],
      commitIndex: id.index, appliedIndex: .zero)
  }

  /// The highest index known to be committed, including applied entries. An advancing commit index doesn't
  /// cause a write by itself, so a snapshot or an on-disk state machine may be ahead of the stored commit
  /// index.
  var committedIndex: LogIndex { max(commitIndex, appliedIndex) }

  /// Returns every inconsistency in the state.
  func faults() -> [String] {
    // No later check can calculate with numbers that no cluster reaches.
    var faults = implausibleNumbers()
    guard faults.isEmpty else { return faults }
    let last = checkEntries(into: &faults)
    if last.term > hardState.term {
      faults.append("the last entry \(last) is of a later term than the node's term \(hardState.term)")
    }
    if commitIndex > last.index {
      faults.append("commit index \(commitIndex) is beyond the last entry \(last)")
    }
    if appliedIndex > last.index {
      faults.append("applied index \(appliedIndex) is beyond the last entry \(last)")
    }
    if appliedIndex < base.index {
      faults.append(
        "applied index \(appliedIndex) is before the log's beginning \(base): a snapshot is missing")
    }
    if unloadedIndex > committedIndex {
      faults.append("entry \(unloadedIndex) is neither committed nor loaded")
    }
    checkConfigurations(into: &faults)
    if let snapshot { faults += self.faults(of: snapshot) }
    // The configuration in force at an index is known only if the log is sound.
    if faults.isEmpty { checkSnapshotConfiguration(into: &faults) }
    return faults
  }

  private func implausibleNumbers() -> [String] {
    var faults: [String] = []
    if hardState.term > .highestPlausible {
      faults.append("the node's term \(hardState.term) is higher than any cluster's")
    }
    if base.index > .highestPlausible || base.term > .highestPlausible {
      faults.append("the log's beginning \(base) is higher than any cluster's")
    }
    return faults
  }

  /// Returns the last entry before the first gap.
  private func checkEntries(into faults: inout [String]) -> EntryID {
    if base.index == .zero, base.term > .zero {
      faults.append("the log's beginning \(base) stands before every entry, and yet has a term")
    }
    var previous = base
    for entry in entries {
      if entry.id.index != previous.index.next {
        faults.append("entry \(entry.id) follows entry \(previous): there is a gap in the log")
        break
      }
      if entry.id.term < previous.term {
        faults.append("entry \(entry.id) follows entry \(previous): terms in a log only grow")
      }
      previous = entry.id
    }
    return previous
  }

  private func checkConfigurations(into faults: inout [String]) {
    if let baseConfiguration {
      if baseConfiguration.index > base.index {
        faults.append(
          "the configuration at \(baseConfiguration.index) is not covered by the log's beginning \(base)")
      }
    } else if base.index > .zero {
      faults.append(
        "the configuration in force at the log's beginning \(base) is missing: one that stands later in the log was not yet in force there"
      )
    } else if let first = entries.first {
      guard case .configuration = first.content else {
        faults.append("the log begins with entry \(first.id), which does not found a cluster")
        return
      }
      if committedIndex < first.id.index {
        faults.append(
          "commit index \(commitIndex) is before the founding entry \(first.id), which is committed by definition"
        )
      }
    } else {
      faults.append("neither the log nor its beginning holds a configuration")
    }
  }

  private func faults(of snapshot: Snapshot) -> [String] {
    var faults: [String] = []
    let last = snapshot.last
    if last.index < base.index {
      faults.append(
        "the snapshot ends at \(last), before the log's beginning \(base): the log does not continue it")
    }
    if last.index > appliedIndex {
      faults.append("the snapshot ends at \(last), beyond the applied index \(appliedIndex)")
    }
    let known = last.index == base.index ? base : entries.first { $0.id.index == last.index }?.id
    if let known, known != last {
      faults.append("the snapshot ends at \(last), but the log holds \(known) there")
    }
    if snapshot.configuration.index > last.index {
      faults.append(
        "the snapshot's configuration stands at \(snapshot.configuration.index), beyond its end \(last)")
    }
    return faults
  }

  private func checkSnapshotConfiguration(into faults: inout [String]) {
    guard let snapshot, let inForce = configurationLog()?.inForce(at: snapshot.last.index),
      inForce != snapshot.configuration
    else { return }
    faults.append(
      "the snapshot's configuration stands at \(snapshot.configuration.index), but at its end \(snapshot.last) that at \(inForce.index) was in force"
    )
  }

  /// The configuration in force at the log's base, or the bootstrap entry if nothing precedes it.
  private var firstConfiguration: IndexedConfiguration? {
    if let baseConfiguration { return baseConfiguration }
    guard let first = entries.first, case .configuration(let configuration) = first.content else {
      return nil
    }
    return IndexedConfiguration(index: first.id.index, configuration: configuration)
  }

  /// Returns the configurations in the log and at its base.
  func configurationLog() -> ConfigurationLog? {
    guard let first = firstConfiguration else { return nil }
    var log = ConfigurationLog(base: first)
    for entry in entries where entry.id.index > first.index {
      if case .configuration(let configuration) = entry.content {
        log.append(IndexedConfiguration(index: entry.id.index, configuration: configuration))
      }
    }
    return log
  }
}

/// An error that lists inconsistencies that no correct node can leave behind.
public struct RecoveryError: Error, Hashable, Sendable, CustomStringConvertible {
  /// The inconsistencies, one sentence each.
  public let faults: [String]

  /// The inconsistencies joined into one line.
  public var description: String { faults.joined(separator: "; ") }
}
