import RaftKV
import RaftProcess
import RaftSystem
import Synchronization

/// Follows a Redis until the operator interrupts, and tells how far behind the cluster is.
final class Following {
  private enum State: String {
    /// The cluster lacks changes that are more than a second old.
    case behind
    /// The cluster keeps up with the writes.
    case following
    /// The source gets no writes, and the cluster has all earlier ones.
    case safe
    /// The same, except for the keys that were named.
    case incomplete
  }

  private static let isInterrupted = Atomic<Bool>(false)
  private static let (probeMilliseconds, quietMilliseconds, reportMilliseconds) = (200, 2_000, 10_000)

  private let feed: ReplicaFeed
  private let probe: SourceProbe
  private let loader: KeyLoader
  private let applier: ChangeApplier
  private let line: ProgressLine
  private let isJSON: Bool
  /// The offsets of the source that the cluster hasn't reached, with the time when each was first seen.
  private var samples: [(offset: UInt64, time: Int)] = []
  private var written = (offset: UInt64(0), time: 0)
  private var told: (state: State, time: Int)?

  /// Create this before the data is loaded, because it must see the expiry times.
  init(_ feed: ReplicaFeed, _ probe: SourceProbe, _ loader: KeyLoader, _ line: ProgressLine, isJSON: Bool) {
    (self.feed, self.probe, self.loader, self.line, self.isJSON) = (feed, probe, loader, line, isJSON)
    applier = ChangeApplier(feed, probe, loader)
  }

  /// Returns after SIGINT or SIGTERM, once the cluster has all changes up to that moment. A second signal ends the
  /// process at once.
  ///
  /// - Returns: The number of changes.
  func run() throws -> Int {
    for number in [SIGINT, SIGTERM] {
      signal(number) { number in
        Following.isInterrupted.store(true, ordering: .relaxed)
        signal(number, SIG_DFL)
      }
    }
    written.time = NodeLink.milliseconds
    var probedAt = 0
    while !Self.isInterrupted.load(ordering: .relaxed) {
      let isDue = NodeLink.milliseconds - probedAt >= Self.probeMilliseconds
      if isDue {
        let offset = try probe.offset()
        probedAt = NodeLink.milliseconds
        if offset > samples.last?.offset ?? 0 { samples.append((offset, probedAt)) }
      }
      try step(isCalm: isDue || probedAt - written.time > Self.probeMilliseconds)
      if isDue { report(at: NodeLink.milliseconds) }
    }
    let last = try probe.offset()
    while feed.offset < last || applier.doubtfulCount > 0 {
      line.tell(
        "applying the last changes: \(last - min(last, feed.offset)) bytes, \(applier.doubtfulCount) keys")
      try step(isCalm: true)
    }
    line.end()
    return applier.count
  }

  private func step(isCalm: Bool) throws {
    try feed.receive()
    if try !applier.advance(isCalm: isCalm) { RedisLink.wait(for: [feed.link]) }
    if applier.writtenOffset > written.offset { written = (applier.writtenOffset, NodeLink.milliseconds) }
  }

  private func report(at now: Int) {
    samples.removeAll { $0.offset <= feed.offset }
    let (bytes, lag) = (
      (samples.last?.offset ?? feed.offset) - feed.offset, now - (samples.first?.time ?? now)
    )
    // A ping or an expiry that is on its way doesn't make a quiet source busy again.
    let wasQuiet = told?.state == .safe || told?.state == .incomplete
    let isQuiet =
      now - written.time >= Self.quietMilliseconds && applier.doubtfulCount == 0 && (bytes == 0 || wasQuiet)
    let state: State = lag > 1_000 ? .behind : !isQuiet ? .following : loader.isComplete ? .safe : .incomplete
    let text = text(for: state, "lag \(lag) ms, \(bytes) bytes")
    let isRepeated =
      !isQuiet && isatty(STDERR_FILENO) != 1 && now - (told?.time ?? 0) >= Self.reportMilliseconds
    guard state != told?.state || isRepeated else { return line.tell(text) }
    told = (state, now)
    line.end()
    let fields: [String: any JSONConvertible] = [
      "state": state.rawValue, "lag_ms": lag, "lag_bytes": bytes, "changes": applier.count,
    ]
    ImportCommand.say(isJSON ? JSONLine.text(fields) : text)
  }

  private func text(for state: State, _ lag: String) -> String {
    switch state {
    case .behind: "catching up: \(lag)"
    case .following: "following: \(lag). To switch, stop the clients that write"
    case .safe: "safe to switch: the source gets no writes, and the cluster has all its data"
    case .incomplete: "the source gets no writes, but the cluster lacks what was named as not imported"
    }
  }
}
