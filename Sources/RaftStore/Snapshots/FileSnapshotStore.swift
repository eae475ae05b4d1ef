import RaftCore

/// The data store in plain files. Each generation of a snapshot is one file, in which every chunk's record follows its
/// length (u32).
///
/// It takes only what a ``DurableStore`` writes: the chunks of a generation in order, and the removal of whole generations.
/// Nothing here has to be atomic, because a generation counts only once the log names it, which is after a flush.
package struct FileSnapshotStore: OrderedStore {
  private struct Chunk {
    /// The offset in the snapshot.
    let offset: UInt64
    /// The position of the record in the file.
    let record: Range<Int>

    var end: UInt64 { offset + UInt64(record.count - ChecksummedValueFormat.headerBytes) }
  }

  private struct Generation {
    let number: UInt64
    var chunks: [Chunk] = []
    /// The file, while it has changes that are not flushed.
    var file: (any WritableSegmentFile)?
    var unsyncedBytes = 0

    var name: String { "\(number)\(FileSnapshotStore.suffix)" }
    var fileBytes: Int { chunks.last?.record.upperBound ?? 0 }
    var snapshotBytes: UInt64 { chunks.last?.end ?? 0 }

    func key(_ offset: UInt64) -> Bytes { ReplicaRecordKeys.piece(generation: number, offset: offset) }

    mutating func addChunk(recordBytes: Int) {
      let start = fileBytes + FileSnapshotStore.lengthBytes
      chunks.append(Chunk(offset: snapshotBytes, record: start..<(start + recordBytes)))
    }

    func chunks(from lower: Bytes) -> ArraySlice<Chunk> {
      chunks[chunks.indices.partitionPoint { compare(key(chunks[$0].offset), lower) >= 0 }...]
    }
  }

  private static let suffix = ".chunks"
  private static let lengthBytes = 4
  /// The most that a damaged length can make the store read. Chunks have at most a mebibyte.
  private static let recordBytesMax = 2 << 20
  /// The log waits for a flush, and its own syncs share the device, so no sync must have much to write.
  private static let unsyncedBytesMax = 1 << 20

  private let folder: any SegmentDirectory
  /// In ascending order.
  private var generations: [Generation] = []

  /// Finds the chunks in a directory, without changing it. A file ends before its first incomplete record; the
  /// ``DurableStore`` notices if its snapshot is too short.
  package init(in folder: any SegmentDirectory) throws(StoreError) {
    self.folder = folder
    for number in try Self.numbers(in: folder) {
      var generation = Generation(number: number)
      while let count = try recordBytes(in: generation.name, at: generation.fileBytes) {
        generation.addChunk(recordBytes: count)
      }
      generations.append(generation)
    }
  }

  /// Creates a durable store with the chunks of `source`, in a directory that has no such files.
  init(copying source: some OrderedView, to folder: any SegmentDirectory) throws(StoreError) {
    self.folder = folder
    var fault: StoreError?
    try source.scan(from: [], to: nil) { key, record in
      do throws(StoreError) { try append(record, for: key) } catch { fault = error }
      return fault == nil
    }
    if let fault { throw fault }
    try flush()
  }

  /// Returns the generations that have a file in a directory, in ascending order.
  static func numbers(in folder: any SegmentDirectory) throws(StoreError) -> [UInt64] {
    try folder.names().compactMap { name in
      UInt64(name.dropLast(suffix.count)).flatMap { Generation(number: $0).name == name ? $0 : nil }
    }.sorted()
  }

  /// Returns the names of those files.
  static func names(in folder: any SegmentDirectory) throws(StoreError) -> [String] {
    try numbers(in: folder).map { Generation(number: $0).name }
  }

  /// Removes the files of all generations, and nothing else in their directory.
  static func remove(from folder: any SegmentDirectory) throws(StoreError) {
    for name in try names(in: folder) { try folder.remove(name) }
  }

  /// Returns the length of the record at a position; nil unless the file holds all of it.
  private func recordBytes(in name: String, at position: Int) throws(StoreError) -> Int? {
    let start = position + Self.lengthBytes
    var reader = ByteReader(try folder.read(name, position..<start))
    guard let length = try? reader.readUInt32(), length > ChecksummedValueFormat.headerBytes,
      length <= Self.recordBytesMax
    else { return nil }
    let end = start + Int(length)
    return try folder.read(name, (end - 1)..<end).isEmpty ? nil : Int(length)
  }

  // MARK: - Writing

  package mutating func apply(_ batch: WriteBatch) throws(StoreError) {
    for operation in batch.operations {
      switch operation {
      case .put(let key, let record): try append(record, for: key)
      case .delete: throw .failed("\(folder.path) removes only whole snapshots")
      case .deleteRange(let lower, let upper):
        for generation in generations
        where compare(lower, generation.key(0)) <= 0 && compare(generation.key(0), upper) < 0 {
          try folder.remove(generation.name)
          generations.removeAll { $0.number == generation.number }
        }
      }
    }
  }

  private mutating func append(_ record: Bytes, for key: Bytes) throws(StoreError) {
    guard ReplicaRecordKeys.isChunk(key), let (number, offset) = ReplicaRecordKeys.place(of: key),
      record.count > ChecksummedValueFormat.headerBytes, record.count <= Self.recordBytesMax,
      offset == generations.first(where: { $0.number == number })?.snapshotBytes ?? 0
    else { throw .failed("\(folder.path) expected the next chunk of a snapshot, but got the key \(key)") }
    let position = generations.firstIndex { $0.number >= number } ?? generations.count
    let isNew = position == generations.count || generations[position].number != number
    if isNew { generations.insert(Generation(number: number), at: position) }
    let file =
      if let open = generations[position].file { open } else {
        try folder.open(generations[position].name, isNew: isNew)
      }
    generations[position].file = file
    var writer = ByteWriter(capacity: Self.lengthBytes + record.count)
    writer.write(UInt32(record.count))
    writer.writeRaw(record)
    try file.write(writer.bytes[...], at: generations[position].fileBytes)
    generations[position].addChunk(recordBytes: record.count)
    generations[position].unsyncedBytes += record.count
    guard generations[position].unsyncedBytes >= Self.unsyncedBytesMax else { return }
    try file.sync()
    generations[position].unsyncedBytes = 0
  }

  package mutating func flush() throws(StoreError) {
    guard generations.contains(where: { $0.file != nil }) else { return }
    for position in generations.indices {
      try generations[position].file?.sync()
      generations[position].file = nil
      generations[position].unsyncedBytes = 0
    }
    try folder.sync()
  }

  package mutating func sync() throws(StoreError) { try flush() }

  package mutating func checkpoint() throws(StoreError) -> Never {
    throw .failed("\(folder.path) is never copied")
  }

  // MARK: - Reading

  package func get(_ key: Bytes) throws(StoreError) -> Bytes? {
    var found: Bytes?
    try scan(from: key, to: key + [0]) { _, record in
      found = record
      return false
    }
    return found
  }

  package func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
    for generation in generations {
      for chunk in generation.chunks(from: lower) {
        let key = generation.key(chunk.offset)
        if let upper, compare(key, upper) >= 0 { return }
        guard visit(key, try folder.read(generation.name, chunk.record)) else { return }
      }
    }
  }
}
