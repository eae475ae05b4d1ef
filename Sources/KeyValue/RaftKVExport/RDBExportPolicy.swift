import RaftRDB

/// Decides how an export writes the values that not every Redis can load, and counts the results.
package struct RDBExportPolicy {
  /// The kinds of values between which an export distinguishes.
  package enum Content {
    case ordinary
    case bloomFilter
    /// A hash whose fields have expiry times.
    case expiringHash
    /// A stream with released entries or producers.
    case newerStream
    /// A JSON array or object.
    case document
  }

  package enum Form {
    case whole
    /// The form that Redis 7.0 knows: a plain hash, stream or string.
    case plain
    case omitted
  }

  /// Whether JSON arrays and objects become documents. Otherwise, they are strings with their text.
  package let hasDocuments: Bool
  /// Whether streams keep their released entries and producers, which only Redis 8.8 reads.
  private let hasWholeStreams: Bool

  package private(set) var keys = 0
  /// The number of those keys that are JSON documents, which only a Redis with that module loads.
  package private(set) var documents = 0
  /// The number of Bloom filters, for which Redis has no type.
  private(set) var filters = 0
  /// The number of hashes that are in the file without the expiry times of their fields.
  private(set) var expiringHashes = 0
  /// The number of streams that lack their released entries or producers.
  private(set) var reducedStreams = 0

  package init(hasDocuments: Bool, hasWholeStreams: Bool) {
    (self.hasDocuments, self.hasWholeStreams) = (hasDocuments, hasWholeStreams)
  }

  /// The number of keys that the file lacks, whole or in part, because of their content.
  package var omissions: Int { filters + expiringHashes + reducedStreams }

  /// Counts a key, and returns the form of its value. If that loses data, first calls `omit` with the reason.
  package mutating func admit(_ content: Content, omit: (String) -> Void) -> Form {
    if content != .bloomFilter { keys += 1 }
    switch content {
    case .ordinary: return .whole
    case .bloomFilter:
      filters += 1
      omit("it is a Bloom filter")
      return .omitted
    case .expiringHash:
      expiringHashes += 1
      omit("only the expiry times of its fields are missing")
      return .plain
    case .newerStream:
      guard !hasWholeStreams else { return .whole }
      reducedStreams += 1
      omit(RDBStreamValueWriter.omission)
      return .plain
    case .document:
      guard hasDocuments else { return .plain }
      documents += 1
      return .whole
    }
  }

  /// Ends a file, with a note about the keys and libraries that it lacks.
  package static func finish(_ writer: RDBWriter, lackingKeys keys: Int, libraries: Int = 0) {
    if keys + libraries > 0 {
      let more = libraries == 0 ? "" : ", and \(libraries) libraries"
      // Redis logs a note whose name starts with a percent sign.
      writer.write(note: "%left-out", "\(keys) keys, whole or in part\(more); raftnode export names them")
    }
    writer.finishFile()
  }
}
