import RaftCore

/// The consensus store in numbered files, the *segments*. A batch is one frame at the end of the newest, so it
/// needs one sync. Entries must be added in ascending order.
///
/// Each segment begins with all records besides entries. It therefore needs older segments only for their
/// entries, and those are removed as soon as they have none left. After an error, the log must not be changed
/// again until it has been reopened.
///
/// It is `@unchecked Sendable` because its owner uses it from one thread at a time.
package final class SegmentLog: OrderedView, @unchecked Sendable {
  /// The default length from which the next write begins a new segment.
  package static let segmentBytes = 8 << 20

  private let folder: any SegmentDirectory
  private let segmentBytes: Int
  private var index = SegmentIndex()
  /// The newest segment; nil if the log is only read.
  private var writer: SegmentWriter?
  /// The oldest segment that a restart reads.
  private var oldest: UInt64 = 1

  /// Creates a log with the pairs of `source`, and makes it durable. It replaces all segments in the directory.
  package init(
    copying source: some OrderedView, to folder: any SegmentDirectory,
    segmentBytes: Int = SegmentLog.segmentBytes
  ) throws(StoreError) {
    self.folder = folder
    self.segmentBytes = segmentBytes
    try Self.removeSegments(in: folder)
    writer = try SegmentWriter(
      SegmentHeader(after: nil, endingAt: 0, salt: folder.drawSalt()), first: WriteBatch(), oldest: 1,
      in: folder)
    var (batch, bytes, fault) = (WriteBatch(), 0, StoreError?.none)
    // These come last, so that a copy that is cut later also lacks the count of writes, which reveals it.
    var records: [(key: Bytes, value: Bytes)] = []
    try source.scan(from: [], to: nil) { key, value in
      guard ReplicaRecordKeys.isEntry(key) else {
        records.append((key, value))
        return true
      }
      batch.put(value, for: key)
      bytes += value.count
      guard bytes >= segmentBytes / 8 else { return true }
      do throws(StoreError) { try append(batch, isSynced: false) } catch { fault = error }
      (batch, bytes) = (WriteBatch(), 0)
      return fault == nil
    }
    if let fault { throw fault }
    for (key, value) in records { batch.put(value, for: key) }
    try append(batch, isSynced: true)
  }

  /// Reads and checks a log. Nothing is changed before `accept` has returned.
  ///
  /// - Parameters:
  ///   - folder: The directory.
  ///   - segmentBytes: The length from which the next write begins a new segment.
  ///   - accept: Gets the log and its newest segment. Returns whether to open it for writing.
  /// - Throws: ``StoreError/corrupt(_:)`` with the name of a file that is damaged or missing.
  package init(
    in folder: any SegmentDirectory, segmentBytes: Int = SegmentLog.segmentBytes,
    accept: (SegmentLog, EndPosition) throws(StoreError) -> Bool = { _, _ in true }
  ) throws(StoreError) {
    self.folder = folder
    self.segmentBytes = segmentBytes
    let numbers = Set(try folder.names().compactMap(SegmentName.number))
    guard let newest = numbers.max() else {
      throw .corrupt("the log is missing: \(folder.path) has no file like \(SegmentName.of(1))")
    }
    let last = try SegmentContents(newest, in: folder, before: nil)
    oldest = last.oldest
    if let missing = (oldest..<newest).first(where: { !numbers.contains($0) }) {
      // A log that has lost its end may ask for segments that were rightly removed.
      let end =
        ", or \(SegmentName.of(newest)) has been truncated, or \(SegmentName.of(newest + 1)) is missing"
      let other = numbers.contains { $0 < missing } ? "" : end
      throw .corrupt(
        "the file \(folder.path)/\(SegmentName.of(missing)) is missing\(other): put it back, or replace this member"
      )
    }
    for number in oldest..<newest {
      try replay(try SegmentContents(number, in: folder, before: try head(of: number + 1)))
    }
    try replay(last)
    let ending = EndPosition(
      file: "\(folder.path)/\(SegmentName.of(newest))", next: SegmentName.of(newest + 1), offset: last.end,
      isTorn: last.isTorn)
    guard try accept(self, ending) else { return }
    writer = try SegmentWriter(continuing: last, in: folder)
    try Self.removeSegments(in: folder, before: oldest)
  }

  /// The place at which a log ends.
  package struct EndPosition {
    /// The path of the newest segment, and the name of the one that would follow it.
    let file: String
    let next: String
    let offset: Int
    /// Whether the remains of an interrupted write follow.
    package let isTorn: Bool

    /// A description of the files to blame if the log should be longer.
    var cause: String {
      "\(file) ends at byte \(offset): it is damaged, truncated or replaced by an old copy, or \(next) is missing"
    }
  }

  /// Removes all drafts, and the segments before a number.
  static func removeSegments(in folder: any SegmentDirectory, before number: UInt64 = .max) throws(StoreError)
  {
    for name in try folder.names()
    where SegmentName.number(in: name).map({ $0 < number }) ?? SegmentName.isDraft(name) {
      try folder.remove(name)
    }
  }

  private func head(of number: UInt64) throws(StoreError) -> SegmentHeader {
    let name = SegmentName.of(number)
    guard let head = SegmentHeader(of: try folder.read(name, 0..<SegmentHeader.bytes)), head.number == number
    else {
      throw .corrupt("\(folder.path)/\(name) is damaged at byte 0, or has been truncated or renamed")
    }
    return head
  }

  private func replay(_ segment: SegmentContents) throws(StoreError) {
    try segment.replay { change throws(StoreError) in
      switch change {
      case .put(let key, let value):
        try index.put(Bytes(segment.bytes[value]), for: key, segment: segment.head.number, bytes: value)
      case .delete(let key): index.delete(key)
      case .deleteRange(let lower, let upper): index.deleteRange(from: lower, to: upper)
      }
    }
  }

  // MARK: - Writing

  /// Applies a batch atomically. If it `isSynced`, it and all earlier ones are durable afterwards.
  package func write(_ batch: WriteBatch, isSynced: Bool) throws(StoreError) {
    try append(batch, isSynced: isSynced)
    guard let needed = index.places.first?.segment ?? writer?.head.number, needed > oldest else { return }
    // Counter-example to removing them without a sync: the power fails, the compaction is lost, and the log
    // lacks its first entries.
    let unused = oldest..<needed
    oldest = needed
    try append(WriteBatch(), isSynced: true)
    for number in unused { try folder.remove(SegmentName.of(number)) }
  }

  /// Makes all batches durable.
  package func sync() throws(StoreError) { try writer?.sync() }

  private func append(_ batch: WriteBatch, isSynced: Bool) throws(StoreError) {
    guard var open = writer else { throw readOnly }
    defer { writer = open }
    if open.isClosed || open.end >= segmentBytes { try beginSegment(after: &open) }
    var offsets = try open.append(batch, oldest: oldest, isSynced: isSynced).makeIterator()
    for operation in batch.operations {
      switch operation {
      case .put(let key, let value):
        let offset = offsets.next() ?? 0
        try index.put(value, for: key, segment: open.head.number, bytes: offset..<(offset + value.count))
      case .delete(let key): index.delete(key)
      case .deleteRange(let lower, let upper): index.deleteRange(from: lower, to: upper)
      }
    }
  }

  private var readOnly: StoreError { .failed("the log in \(folder.path) is open only for reading") }

  private func beginSegment(after open: inout SegmentWriter) throws(StoreError) {
    // The next head promises that this segment is complete.
    try open.sync()
    var records = WriteBatch()
    for (key, value) in index.records { records.put(value, for: key) }
    let head = SegmentHeader(after: open.head, endingAt: open.end, salt: folder.drawSalt())
    open = try SegmentWriter(head, first: records, oldest: oldest, in: folder)
  }

  /// Leaves no bytes of compacted entries in any file.
  ///
  /// Only the oldest segment can have some. It is replaced by a copy with zeros in their places, so all offsets stay, and a
  /// crash may leave either file.
  package func eraseCompactedEntries() throws(StoreError) {
    guard var open = writer else { throw readOnly }
    // This also makes the compaction durable, without which a restart would read the zeros as entries.
    try beginSegment(after: &open)
    writer = open
    try write(WriteBatch(), isSynced: true)
    guard let first = index.places.first else { return }
    let segment = try SegmentContents(oldest, in: folder, before: try head(of: oldest + 1))
    let draft = SegmentName.draft(of: oldest)
    let file = try folder.open(draft, isNew: true)
    try file.write(try segment.erasingEntries(before: first.bytes.lowerBound)[...], at: 0)
    try file.sync()
    try folder.rename(draft, to: SegmentName.of(oldest))
    try folder.sync()
  }

  // MARK: - Reading

  package func get(_ key: Bytes) throws(StoreError) -> Bytes? {
    var found: Bytes?
    try scan(from: key, to: key + [0]) { _, value in
      found = value
      return false
    }
    return found
  }

  package func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    var records = index.records.filter { record in
      compare(lower, record.key) <= 0 && upper.map { compare(record.key, $0) < 0 } ?? true
    }[...]
    var places = index.places[index.positions(from: lower, to: upper)]
    while let first = places.first {
      // One read covers all wanted entries of a segment.
      let run = places.prefix { $0.segment == first.segment }
      let span = first.bytes.lowerBound..<(run.last ?? first).bytes.upperBound
      let name = SegmentName.of(first.segment)
      let bytes = try folder.read(name, span)
      guard bytes.count == span.count else { throw .corrupt("\(folder.path)/\(name) has been truncated") }
      for place in run {
        let key = ReplicaRecordKeys.entry(place.index)
        while let record = records.first, compare(record.key, key) < 0 {
          guard visit(record.key, record.value) else { return }
          records.removeFirst()
        }
        let start = place.bytes.lowerBound - span.lowerBound
        guard visit(key, Bytes(bytes[start..<(start + place.bytes.count)])) else { return }
      }
      places = places.dropFirst(run.count)
    }
    for (key, value) in records where !visit(key, value) { return }
  }
}
