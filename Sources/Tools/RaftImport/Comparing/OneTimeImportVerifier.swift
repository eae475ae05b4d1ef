import RaftCore
import RaftOperator
import RaftProcess
import RaftRDB
import RaftReplica

/// Compares the cluster once with a file or a server, and names the differences. It changes nothing.
final class OneTimeImportVerifier {
  private(set) var (keys, differences) = (0, 0)

  private let target: ImportTarget
  private let line: ProgressLine

  init(_ target: ImportTarget, _ line: ProgressLine) { (self.target, self.line) = (target, line) }

  func compare(_ source: ImportSourceShards) throws {
    let sides = SourceAndTargetReader(source: source, target: target)
    let sweep = SourceAndTargetKeyScanner(sides)
    try target.repeating { try sweep.start() }
    try sweep.fetchCatalogs()
    while !sweep.isDone {
      let listed = try target.repeating { try sweep.next() }
      // A second look excuses a field that has expired between the readings of the two sides.
      let findings = try target.repeating {
        try sides.compare(try sides.compare(listed).filter { $0.difference != nil }.map(\.key))
      }
      count(listed.count)
      for finding in findings { report(finding.key.title, finding.difference) }
    }
    try compare(libraries: try source.libraries().map(\.code))
    try source.checkSlots()
  }

  /// - Parameters:
  ///   - isExcused: Tells the keys to leave out. If it's given, libraries and the cluster's other keys are left out too.
  func compare(_ data: RedisDataFiles, except isExcused: ((RDBKey) -> Bool)? = nil) throws {
    var (libraries, seen) = ([Bytes](), Set<Int>())
    var (batch, bytes, terms) = ([(key: RDBKey, digest: ValueDigest)](), 0, Self.fileTerms)
    let progress: RedisDataFiles.Progress = { [target] _ in try target.meanwhile() }
    try data.read(progress: progress) { [self] event in
      switch event {
      case .library(let code): libraries.append(code)
      case .key(let key, let kind, let expiry):
        if isExcused == nil { seen.insert(key.hashValue) }
        batch.append((key, ValueDigest(kind, expiry: expiry, terms)))
      case .item(let item): batch[batch.count - 1].digest.take(item)
      case .end:
        if let last = batch.last, isExcused?(last.key) == true { batch.removeLast() }
        bytes += batch.last?.digest.bytes ?? 0
        guard batch.count >= 1_000 || bytes >= KeyDigestReader.bytesMax else { return }
        try compare(batch, terms)
        (batch, bytes, terms) = ([], 0, Self.fileTerms)
      }
    }
    try compare(batch, terms)
    guard isExcused == nil else { return }
    try compare(libraries: libraries)
    try reportKeys { !seen.contains($0.hashValue) }
  }

  /// A key of a file gets no second look, so the horizon leaves time to read the cluster.
  private static var fileTerms: ValueDigest.ComparisonRules {
    ValueDigest.ComparisonRules(horizon: Timestamp.now.sinceEpoch + 10_000)
  }

  private func compare(_ batch: [(key: RDBKey, digest: ValueDigest)], _ terms: ValueDigest.ComparisonRules)
    throws
  {
    let copies = try target.repeating {
      try KeyDigestReader(server: target, terms: terms).digests(
        of: batch.map(\.key), sizes: batch.map(\.digest.bytes))
    }
    let now = Timestamp.now.sinceEpoch
    count(batch.count)
    for (original, copy) in zip(batch, copies) {
      report(original.key.title, original.digest.difference(to: copy, now: now))
    }
  }

  private func compare(libraries: [Bytes]) throws {
    guard let present = try target.repeating({ try target.functions.all() })?.map(\.code) else {
      let refusal = ValueDigest.Difference.unreadable("the user of the cluster needs +function|list")
      for code in libraries { report(RedisFunctionLibrary.title(of: code), refusal) }
      return
    }
    for code in libraries where !present.contains(code) {
      report(RedisFunctionLibrary.title(of: code), .missing)
    }
    for code in present where !libraries.contains(code) {
      report(RedisFunctionLibrary.title(of: code), .extra)
    }
  }

  private func reportKeys(where isExtra: (RDBKey) -> Bool) throws {
    for database in try target.repeating({ try target.usableDatabases(nil) }) {
      var cursor = ScanReplyPage.start
      repeat {
        let page = try target.repeating {
          try ScanReplyPage(try target.run([(database, ScanReplyPage.request(from: cursor))])[0])
        }
        for key in page.keys(in: database) where isExtra(key) { report(key.title, .extra) }
        cursor = page.cursor
      } while cursor != ScanReplyPage.start
    }
  }

  private func count(_ more: Int) {
    keys += more
    line.tell("comparing: \(TextFormatting.count(keys, "key"))")
  }

  private func report(_ title: @autoclosure () -> String, _ difference: ValueDigest.Difference?) {
    guard let difference else { return }
    differences += 1
    line.warn("differs: \(title()): \(difference)")
  }
}
