import RaftCore
import RaftKVClient
import RaftProcess
import RaftRDB

/// Reads the digests of keys from either side: small values as dumps, and others in pages.
struct KeyDigestReader {
  /// The size of the dumps that are requested together. A larger dump would block the server, and fill the memory.
  static let bytesMax = 4 << 20
  /// The size that a value is taken to have if its server doesn't tell.
  static let guessedBytes = 65_536

  let server: any ImportSourceOrTarget
  let terms: ValueDigest.ComparisonRules

  /// - Parameter sizes: The approximate sizes of the values.
  func digests(of keys: [RDBKey], sizes: [Int]) throws -> [ValueDigest] {
    var digests: [ValueDigest] = []
    // The groups of a stream take a few requests, which pays unless its dump is short.
    let costs: [Int] = sizes.map { terms.readsEntries || $0 <= 65_536 ? $0 : Self.bytesMax + 1 }
    while digests.count < keys.count {
      let start = digests.count
      let count = Self.countThatFits(costs[start...])
      digests +=
        count == 0
        ? [try large(keys[start])] : try dumped(keys[start..<start + count])
    }
    return digests
  }

  /// Returns how many of the first values may be dumped together.
  static func countThatFits(_ sizes: ArraySlice<Int>) -> Int {
    var bytes = 0
    return sizes.prefix { size in
      bytes += size
      return bytes <= bytesMax
    }.count
  }

  private func large(_ key: RDBKey) throws -> ValueDigest {
    let digest = try paged(key, withEntries: terms.readsEntries)
    // DUMP may be the only way to read that is allowed.
    return digest.failure == nil ? digest : try dumped([key], withEntries: terms.readsEntries)[0]
  }

  private func dumped(_ keys: ArraySlice<RDBKey>, withEntries: Bool = true) throws -> [ValueDigest] {
    // The time comes first. Otherwise, a key that expires in between would seem to have a value, and no expiry.
    let answers = try server.run(keys.flatMap { [server.expiryRequest(for: $0), $0.command("DUMP")] })
    let now = Timestamp.now.sinceEpoch
    return try keys.enumerated().map { index, key in
      let (time, dump) = (answers[2 * index], answers[2 * index + 1])
      let value = dump.content.flatMap(DumpedValue.init)
      // DUMP may be forbidden.
      guard time.failure == nil, value != nil || dump == .null else {
        return try paged(key, withEntries: withEntries)
      }
      var digest = ValueDigest(value?.kind, expiry: server.expiry(in: time, now: now), terms)
      try value?.read { item in
        if case .entry = item, !withEntries { return }
        digest.take(item)
      }
      return digest
    }
  }

  private func paged(_ key: RDBKey, withEntries: Bool) throws -> ValueDigest {
    let time = try server.run([server.expiryRequest(for: key)])[0]
    var digest = ValueDigest(nil, expiry: server.expiry(in: time, now: Timestamp.now.sinceEpoch), terms)
    do {
      if let failure = time.failure { throw RDBError.unsupported(failure) }
      let pages = PagedValueReader(key, on: server) { digest.take($0) }
      digest.kind = try pages.kind()
      if let kind = digest.kind { try pages.read(kind, withEntries: withEntries) }
    } catch let error as RDBError {
      digest.take(.skipped("\(error)"))
    }
    return digest
  }
}
