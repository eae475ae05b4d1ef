import RaftCore
import RaftJSON
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftText

/// The writes in the log of a fenced site that the cluster after the failover lacks.
///
/// They come from the node with the newest log. Among a majority of the site, that has every write that was acknowledged.
package struct LostWrites {
  /// Returns the `data` of a node's answer to the action `lost`.
  package typealias Source = (_ address: String, _ after: UInt64, _ includesShared: Bool) throws(NodeError) ->
    JSONValue?

  private struct Page {
    let address: String
    let shared: UInt64
    let last: EntryID
    let entries: [Entry<Bytes>]

    init(_ data: JSONValue?, of address: String) throws(NodeError) {
      guard let shared = data?["shared"].flatMap(UInt64.init(json:)),
        let end = data?["last"].flatMap(UInt64.init(json:)),
        let term = data?["last_term"].flatMap(UInt64.init(json:)),
        let texts = data?["entries"].flatMap([String].init(json:))
      else { throw .unreadable(address) }
      (self.address, self.shared, last) = (address, shared, EntryID(term: Term(term), index: LogIndex(end)))
      entries = texts.compactMap { Bytes(base64: $0.utf8).flatMap { try? Entry(decoding: $0) } }
      guard entries.count == texts.count else { throw .unreadable(address) }
    }
  }

  private let first: Page
  private let source: Source
  /// The file; nil if there are no writes.
  private var path: String?
  private var count = 0
  /// The entries that the new cluster has from a deposed leader. Their writes may have been sent to the next leader too.
  private var inherited: [Entry<Bytes>] = []
  /// Whether there may be such entries that the new cluster can't show.
  package private(set) var mayHaveKeptWrites = false

  /// Returns nil if there are no addresses.
  ///
  /// - Parameter survivor: The address of a node of the new cluster.
  init?(at addresses: [String], survivor: String, seconds: Int) throws(NodeError) {
    try self.init(at: addresses, survivor: survivor) { (address, index, includesShared) throws(NodeError) in
      var request = NodeRequest("site", [("action", "lost"), ("site", Member.defaultSite)])
      request.add("after", index)
      request.add("shared", includesShared)
      return try NodeRequestClient.askOnce(request, at: address, seconds: seconds).fields["data"]
    }
  }

  package init?(at addresses: [String], survivor: String?, from source: @escaping Source) throws(NodeError) {
    var pages: [Page] = []
    for address in addresses { pages.append(try Page(try source(address, 0, false), of: address)) }
    // Among equal logs, the one that reaches back furthest.
    func start(_ page: Page) -> LogIndex { page.entries.first?.id.index ?? page.last.index }
    guard let best = pages.max(by: { ($0.last, start($1)) < ($1.last, start($0)) }) else { return nil }
    (first, self.source) = (best, source)
    guard let survivor, !best.entries.isEmpty else { return }
    let end: UInt64
    do throws(NodeError) {
      end = try Page(try source(survivor, 1 << 53, true), of: survivor).shared
    } catch {
      // A node refuses if its latest fork is a split. After any other error, the command must be repeated while the old data
      // is still in place.
      guard case .refused(let failure) = error, failure.code == "waiting" else { throw error }
      mayHaveKeptWrites = true
      return
    }
    guard end > best.shared else { return }
    let rest = try entries(after: LogIndex(best.shared), before: LogIndex(end + 1), at: survivor)
    mayHaveKeptWrites = rest.first?.id.index.rawValue != best.shared + 1
    // Later terms are those of the new cluster, which has failed over once more.
    inherited = rest.filter { $0.id.term <= best.last.term }
  }

  /// The lost entries that the log no longer holds.
  package var gap: ClosedRange<UInt64>? {
    let end = first.entries.first.map { $0.id.index.rawValue - 1 } ?? first.last.index.rawValue
    return end > first.shared ? first.shared + 1...end : nil
  }

  /// Calls `body` with the line of each entry that has writes.
  package func forEachLine(_ body: (String) throws -> Void) throws {
    var page = first
    var file = TruncatedCommandsFile(kept: inherited) {
      try entries(after: $0, before: $1, at: first.address)
    }
    while let last = page.entries.last {
      for entry in page.entries { try file.line(ofWritesIn: entry).map(body) }
      page = try Page(try source(first.address, last.id.index.rawValue, false), of: first.address)
    }
  }

  private func entries(after start: LogIndex, before end: LogIndex, at address: String) throws(NodeError)
    -> [Entry<Bytes>]
  {
    var entries: [Entry<Bytes>] = []
    while true {
      let after = entries.last?.id.index ?? start
      let page = try Page(try source(address, after.rawValue, true), of: address).entries
      entries += page.filter { $0.id.index < end }
      guard let last = page.last, last.id.index.next < end else { return entries }
    }
  }

  /// Writes the file durably. An earlier one stays, because it may be from a node with a longer log.
  func saving(as name: String) throws -> LostWrites {
    var saved = self
    let free = ([name] + (2...1_000).map { "\(name).\($0)" }).first { access($0, F_OK) != 0 } ?? name
    var file: SequentialFileWriter?
    do throws(StoreError) {
      if name != "-" { file = try SequentialFileWriter(draft: "\(free).new") }
    } catch {
      throw UsageError("the list of lost writes cannot be saved, so choose another --report: \(error)")
    }
    defer { if name != "-" { unlink("\(free).new") } }
    try forEachLine { line in
      if let file {
        try file.append(ArraySlice((line + "\n").utf8))
      } else {
        try StandardOutput.write(Bytes((line + "\n").utf8))
      }
      saved.count += 1
    }
    if saved.count > 0, let file {
      try file.finish(as: free, needsDirectorySync: false)
      saved.path = free
    }
    return saved
  }

  func summary(isOfMajority: Bool) -> String {
    var lines = [
      count == 0
        ? "the log of \(first.address) has no write that the failover has lost"
        : "the failover has lost \(TextFormatting.count(count, "entry", "entries")) with writes; they are "
          + (path.map { "in \($0)" } ?? "listed above")
    ]
    if let gap {
      lines.append(
        "the log no longer holds the lost entries \(gap.lowerBound) to \(gap.upperBound); their effects are in the data that "
          + "\(first.address) moves aside")
    }
    if mayHaveKeptWrites, count > 0 {
      lines.append(
        "the new site may have some of the first of those writes, and cannot show which, so check before you repeat them"
      )
    }
    if !isOfMajority {
      lines.append("no majority of the site was asked, so another node may have further lost writes")
    }
    return lines.joined(separator: "\n")
  }

  var json: JSONValue {
    JSONValue([
      "node": first.address, "entries": count, "file": path,
      "may_have_kept_writes": mayHaveKeptWrites, "missing": gap.map { [$0.lowerBound, $0.upperBound] },
    ])
  }
}
