import RaftCore
import RaftStateMachine

/// A point in the past, as a client names it.
package enum VersionPoint: Hashable, Sendable {
  /// Just after the command with this revision.
  case revision(UInt64)
  /// A time of day, in milliseconds since 1970.
  case date(UInt64)
}

/// One version of a key.
package struct KeyVersion: Hashable, Sendable {
  package var revision: UInt64 = 0
  /// The time of day in milliseconds since 1970; 0 if it's unknown.
  package var date: UInt64 = 0
  /// The names of the user and of the command; empty if there is none, or it's unknown.
  package var user: Bytes = []
  package var command: Bytes = []
  /// Nil if the key was absent. Only strings and documents have a payload.
  package var value: StoredValue?
  /// The time to live that the value had, in milliseconds; 0 for none.
  package var lifetime: UInt64 = 0

  /// Whether the key was absent, or had a value that a version holds.
  package var isComplete: Bool { value.map { $0.kind == .string || $0.kind == .json } ?? true }

  /// Whether a key is the same in both versions.
  func equals(inContent other: KeyVersion) -> Bool {
    isComplete && value?.kind == other.value?.kind && value?.expiry == other.value?.expiry
      && value?.payload == other.value?.payload
  }
}

/// Reads the stored and the implied versions of a key, and charges for that.
struct KeyVersionReader {
  private let timeline: KeyTimeline
  private let implied: [KeyTimeline.Implied]
  /// The entries of both kinds, oldest first. There is at least one.
  let entries: [VersionList.Entry]

  init(_ key: Bytes, in namespace: Bytes, _ store: inout Keyspace) throws(CommandError) {
    timeline = KeyTimeline(key, in: namespace, &store)
    try store.meter.charge(3 * WorkMeter.lookupUnits + key.count + timeline.list.bytes.count)
    if let header = timeline.current?.header, !header.isExpired(at: store.time) {
      store.reading.note(header, of: Bytes())
    }
    implied = timeline.implied(in: store)
    entries = Array(timeline.list) + implied.map(\.entry)
  }

  var latest: Int { entries.count - 1 }
  var isLeased: Bool { timeline.isLeased }

  /// The positions of the entries that are versions.
  var versions: [Int] {
    entries.indices.filter { position in
      let isVersion =
        position < timeline.list.count
        ? entries[position].recordBytes > 0 : implied[position - timeline.list.count].author != nil
      return isVersion
        && (position == latest || entries[position + 1].moment.revision != entries[position].moment.revision)
    }
  }

  /// Returns the position of the entry that was current at a point; nil if that isn't known.
  func position(at point: VersionPoint, in store: borrowing Keyspace) -> Int? {
    let offset = store.timeOffset
    return entries.lastIndex { point.includes($0.moment, offset) }.flatMap {
      entries[$0].state == .unknown ? nil : $0
    }
  }

  /// Returns the earliest moment after a point at which the key's state is known.
  func firstKnown(after point: VersionPoint, in store: borrowing Keyspace) -> VersionMoment {
    let offset = store.timeOffset
    return (entries.first { !point.includes($0.moment, offset) && $0.state != .unknown } ?? entries[latest])
      .moment
  }

  func version(at position: Int, _ store: inout Keyspace) throws(CommandError) -> KeyVersion {
    let entry = entries[position]
    var (author, record, start) = (VersionAuthor?.none, Bytes(), 0)
    if position >= timeline.list.count {
      author = implied[position - timeline.list.count].author
      if entry.state.hasValue {
        try Self.charge(reading: timeline.valueBytes(in: store.backend), &store)
        record = timeline.valueRecord(in: store.backend)
      }
    } else if entry.recordBytes > 0 {
      try Self.charge(reading: entry.recordBytes, &store)
      record = store.backend.get(timeline.recordKey(of: entry)) ?? []
      author = VersionAuthor(record)
      start = author?.bytes ?? 0
    }
    var version = KeyVersion()
    if let author {
      (version.revision, version.user) = (entry.moment.revision, author.user)
      version.command = Bytes(author.command.prefix { $0 != UInt8(ascii: "|") })
      if !author.command.isEmpty { version.date = store.timeOffset.date(of: entry.moment.time) }
    }
    guard let kind = entry.state.kind else { return version }
    version.value = StoredValue(kind: kind, payload: [])
    guard entry.state.hasValue else { return version }
    guard let header = record.lend({ StoredValue.Header(borrowed: $0.part(from: start)) }),
      header.kind == kind
    else {
      throw .damagedCollection
    }
    version.value = StoredValue(
      kind: kind, payload: Bytes(record[(start + header.length)...]), expiry: header.expiry)
    version.lifetime = header.expiry.map { max($0 - min($0, entry.moment.time), 1) } ?? 0
    return version
  }

  private static func charge(reading bytes: Int, _ store: inout Keyspace) throws(CommandError) {
    try store.meter.charge(copying: WorkMeter.lookupUnits + 2 * bytes)
    try store.meter.gather(bytes)
  }
}

extension VersionPoint {
  /// Whether a change at some moment had happened by then.
  func includes(_ moment: VersionMoment, _ offset: LogToWallClockOffset) -> Bool {
    switch self {
    case .revision(let revision): moment.revision <= revision
    case .date(let date): offset.date(of: moment.time) <= date
    }
  }
}
