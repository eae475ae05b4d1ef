import RaftCore
import RaftServer
import RaftTransport

/// Tells all nodes which keys were read at this one. Counter-example to keeping that local: the most popular key is only
/// read at one node, and another one evicts it first.
///
/// `@unchecked Sendable`: confined to the node's loop.
final class KeyAccessBroadcaster: @unchecked Sendable {
  /// The minimum interval between reports, in milliseconds.
  static var period: UInt64 { 50 }

  /// The task that calls ``report(to:counting:)``.
  weak var task: ThrottledTask?
  private let loop: EventLoop
  private var isReporting = false
  private var earliest: UInt64 = 0

  init(on loop: EventLoop) { self.loop = loop }

  /// - Parameter counting: Whether the report also says how often each key was read.
  func report(to replica: KeyValueReplica, counting: Bool) {
    guard !isReporting, let use = (replica.shortcuts as? KeyValueFastPaths)?.use else { return }
    guard loop.milliseconds >= earliest else { return task?.run(by: earliest) ?? () }
    let used = use.takeReads(counting: counting) { [weak self] in
      if let self { loop.async { self.task?.runSoon() } }
    }
    guard !used.isEmpty else { return }
    (isReporting, earliest) = (true, loop.milliseconds + Self.period)
    let report: InternalOperationCall = counting ? .counted(used) : .used(used)
    replica.propose(.run([report.call]), within: nil) { [self] _ in
      isReporting = false
      task?.runSoon()
    }
  }
}
