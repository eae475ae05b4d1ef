import RaftCore

/// What a stream remembers to recognize a repeated XADD.
package struct RDBProducerHistory {
  package typealias Producer = (name: Bytes, messages: [(name: Bytes, id: RDBStreamID)])

  /// The default of both ``limits``.
  package static let defaultLimit: UInt64 = 100

  package var limits = (seconds: defaultLimit, count: defaultLimit)
  package var counts: (added: UInt64, repeated: UInt64) = (0, 0)
  package var producers: [Producer] = []

  package init() {}
}

/// Writes a stream. The number of its nodes comes first, so the caller goes through the entries twice: it calls
/// ``plan(bytes:)`` for each, then ``add(_:_:bytes:)`` for each, and then ``finish(last:deleted:added:groups:history:)``.
package struct RDBStreamValueWriter {
  /// A group with its consumers.
  package struct Group {
    package typealias Pending = (id: RDBStreamID, time: UInt64, count: UInt64)
    package typealias Consumer = (name: Bytes, seen: UInt64, pending: [Pending])

    let name: Bytes
    let last: RDBStreamID
    let read: UInt64?
    var consumers: [Consumer]
    /// The entries without a consumer, in the order of their release.
    var released: [Pending]

    package init(
      _ name: Bytes, last: RDBStreamID, read: UInt64?, consumers: [Consumer], released: [Pending] = []
    ) {
      (self.name, self.last, self.read, self.consumers, self.released) = (
        name, last, read, consumers, released
      )
    }

    /// The group for a server before Redis 8.8, in which the consumer with an empty name has the released entries.
    fileprivate var withoutReleases: Group {
      guard !released.isEmpty else { return self }
      var group = self
      if consumers.first?.name != [] { group.consumers.insert(([], 0, []), at: 0) }
      group.consumers[0].pending += exchange(&group.released, with: [])
      return group
    }
  }

  /// Decides where nodes end, by the default limits of Redis.
  private struct NodeSplitter {
    private(set) var nodes: UInt64 = 0
    private var (entries, bytes) = (0, 0)

    /// Counts an entry, and returns whether it starts a node.
    mutating func starts(_ size: Int) -> Bool {
      let starts = nodes == 0 || entries == 100 || bytes + size > 4_096
      if starts { (nodes, entries, bytes) = (nodes + 1, 0, 0) }
      (entries, bytes) = (entries + 1, bytes + size)
      return starts
    }
  }

  private let writer: RDBWriter
  private var (planned, written) = (NodeSplitter(), NodeSplitter())
  /// The entries of the current node and their number, and the ID and the fields of its first one.
  private var entries: ListpackBuilder
  private var entryCount = 0
  private var start = RDBStreamID.zero
  private var shared: [Bytes] = []
  private var first: RDBStreamID?
  private var count: UInt64 = 0

  package init(_ writer: RDBWriter) {
    self.writer = writer
    entries = ListpackBuilder(for: writer)
  }

  /// Announces an entry of about this size.
  package mutating func plan(bytes: Int) { _ = planned.starts(bytes) }

  /// Adds an entry, with the size that was announced for it.
  package mutating func add(_ id: RDBStreamID, _ words: [Bytes], bytes: Int) {
    if count == 0 {
      writer.write(length: planned.nodes)
      first = id
    }
    let fields = 0..<words.count / 2
    if written.starts(bytes) {
      writeNode()
      (start, shared) = (id, fields.map { words[2 * $0] })
    }
    let before = entries.count
    let isShared = fields.count == shared.count && fields.allSatisfy { words[2 * $0] == shared[$0] }
    entries.add(isShared ? 2 : 0)
    entries.add(Int64(bitPattern: id.time &- start.time))
    entries.add(Int64(bitPattern: id.number &- start.number))
    if !isShared { entries.add(Int64(fields.count)) }
    for field in fields {
      if !isShared { entries.add(words[2 * field]) }
      entries.add(words[2 * field + 1])
    }
    entries.add(Int64(entries.count - before))
    (entryCount, count) = (entryCount + 1, count + 1)
  }

  package mutating func finish(
    last: RDBStreamID, deleted: RDBStreamID, added: UInt64, groups: [Group],
    history: RDBProducerHistory = RDBProducerHistory()
  ) {
    if count == 0 { writer.write(length: 0) }
    writeNode()
    writer.write(length: count)
    for id in [last, first ?? .zero, deleted] { writer.write(id) }
    writer.write(length: added)
    writer.write(length: UInt64(groups.count))
    for group in groups { write(writer.isInWholeStream ? group : group.withoutReleases) }
    if writer.isInWholeStream { write(history) }
  }

  private func write(_ history: RDBProducerHistory) {
    for number in [history.limits.seconds, history.limits.count, UInt64(history.producers.count)] {
      writer.write(length: number)
    }
    for producer in history.producers {
      writer.write(producer.name)
      writer.write(length: UInt64(producer.messages.count))
      for message in producer.messages {
        writer.write(message.name)
        writer.write(message.id)
      }
    }
    writer.write(length: history.counts.added)
    writer.write(length: history.counts.repeated)
  }

  private mutating func writeNode() {
    guard entryCount > 0 else { return }
    var list = ListpackBuilder(for: writer)
    for number in [exchange(&entryCount, with: 0), 0, shared.count] { list.add(Int64(number)) }
    for field in shared { list.add(field) }
    list.add(0)
    list.take(&entries)
    writer.write(length: 16)
    writer.write(raw: start)
    writer.write(list.encoded)
    if list.hasDisputedLength, !writer.isInWholeStream { writer.hasDisputedLength = true }
  }

  private func write(_ group: Group) {
    writer.write(group.name)
    writer.write(group.last)
    writer.write(length: group.read ?? .max)
    let pending = (group.consumers.flatMap(\.pending) + group.released).sorted { $0.id < $1.id }
    writer.write(length: UInt64(pending.count))
    for entry in pending {
      writer.write(raw: entry.id)
      writer.write(time: entry.time)
      writer.write(length: entry.count)
    }
    writer.write(length: UInt64(group.consumers.count))
    for consumer in group.consumers {
      writer.write(consumer.name)
      writer.write(time: consumer.seen)
      // The time when it last got entries.
      if writer.isInWholeStream { writer.write(time: consumer.seen) }
      writer.write(length: UInt64(consumer.pending.count))
      for entry in consumer.pending { writer.write(raw: entry.id) }
    }
    guard writer.isInWholeStream else { return }
    writer.write(length: UInt64(group.released.count))
    for entry in group.released { writer.write(raw: entry.id) }
  }
}

extension RDBStreamValueWriter {
  /// What an export says about a stream that it has written for earlier servers than Redis 8.8.
  package static let omission =
    "only the effects of IDMP, XCFGSET and XNACK are missing; for Redis 8.8, export with --whole-streams"

  /// Writes the stream in a dump, without its producers.
  package static func copy(_ dump: RDBDump, to writer: RDBWriter) throws {
    var (entries, groups, isReleased) = ([(id: RDBStreamID, words: [Bytes])](), [Group](), false)
    var state = (last: RDBStreamID.zero, deleted: RDBStreamID.zero, added: UInt64(0))
    try dump.read { item in
      let group = groups.count - 1
      switch item {
      case .entry(let id, let words): entries.append((id, words))
      case .streamState(let last, let deleted, let added): state = (last, deleted, added)
      case .group(let name, let last, let read):
        groups.append(Group(name, last: last, read: read, consumers: []))
        isReleased = false
      case .consumer(let name, let seen): groups[group].consumers.append((name, seen, []))
      case .releases: isReleased = true
      case .pending(let id, let time, let count) where isReleased:
        groups[group].released.append((id, time, count))
      case .pending(let id, let time, let count):
        let consumer = groups[group].consumers.count - 1
        groups[group].consumers[consumer].pending.append((id, time, count))
      case .skipped(let reason): throw RDBError.unsupported(reason)
      default: break
      }
    }
    var stream = RDBStreamValueWriter(writer)
    let sizes = entries.map { $0.words.reduce(0) { $0 + $1.count } }
    for size in sizes { stream.plan(bytes: size) }
    for (entry, size) in zip(entries, sizes) { stream.add(entry.id, entry.words, bytes: size) }
    stream.finish(last: state.last, deleted: state.deleted, added: state.added, groups: groups)
  }
}

/// Builds what ``ListpackReader`` reads as a listpack.
private struct ListpackBuilder {
  private let isForLaterServers: Bool
  private var elements = Bytes()
  private(set) var count = 0
  private(set) var hasDisputedLength = false

  /// The longest lengths that fit into two, three and four bytes. Earlier servers use one more byte for them.
  private static let disputedLengths = [16_383, 2_097_151, 268_435_455]

  init(for writer: RDBWriter) { isForLaterServers = writer.isForLaterServers || writer.isInWholeStream }

  /// Moves the elements of another list to the end of this one.
  mutating func take(_ other: inout ListpackBuilder) {
    elements += other.elements
    other.elements.removeAll(keepingCapacity: true)
    count += exchange(&other.count, with: 0)
    hasDisputedLength = hasDisputedLength || other.hasDisputedLength
  }

  var encoded: Bytes {
    var bytes = Bytes()
    bytes.append(UInt64(elements.count + 7), littleEndian: 4)
    bytes.append(UInt64(min(count, 0xFFFF)), littleEndian: 2)
    return bytes + elements + [0xFF]
  }

  mutating func add(_ number: Int64) {
    let (start, bits) = (elements.count, UInt64(bitPattern: number))
    switch number {
    case 0..<128: elements.append(UInt8(number))
    case -4_096..<4_096: elements.append(0xC000 | bits & 0x1FFF, bigEndian: 2)
    case -(1 << 31)..<1 << 31: elements.append(bits << 8 | 0xF3, littleEndian: 5)
    default:
      elements.append(0xF4)
      elements.append(bits, littleEndian: 8)
    }
    close(from: start)
  }

  mutating func add(_ text: Bytes) {
    let (start, length) = (elements.count, UInt64(text.count))
    switch length {
    case ..<64: elements.append(0x80 | UInt8(length))
    case ..<4_096: elements.append(0xE000 | length, bigEndian: 2)
    default: elements.append(length << 8 | 0xF0, littleEndian: 5)
    }
    elements += text
    close(from: start)
  }

  /// Appends the length of an element, with seven bits in each byte.
  private mutating func close(from start: Int) {
    let length = elements.count - start
    count += 1
    guard length >= 0x80 else { return elements.append(UInt8(length)) }
    var extra = (Int.bitWidth - length.leadingZeroBitCount - 1) / 7
    if Self.disputedLengths.contains(length) {
      hasDisputedLength = true
      if !isForLaterServers { extra += 1 }
    }
    for index in (0...extra).reversed() {
      elements.append(UInt8(length >> (7 * index) & 0x7F) | (index == extra ? 0 : 0x80))
    }
  }
}
