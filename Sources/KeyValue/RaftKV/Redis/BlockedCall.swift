import RaftCore
import RaftServer

/// A command that found nothing, and runs again when that may have changed.
struct BlockedCall: Sendable {
  let call: KeyValueCall
  let awaited: AwaitedKeys
  /// The end of the wait in milliseconds; nil for no limit.
  let deadline: UInt64?
  /// The time at which the command runs again by itself, in milliseconds; nil if only changes wake it.
  var retryTime: UInt64?
  /// Whether the command must run again.
  var isWoken = false
  /// Whether the wait timed out while the command was running.
  var isOver = false

  /// The earlier of ``deadline`` and ``retryTime``.
  var nextTime: UInt64? { retryTime.map { min($0, deadline ?? .max) } ?? deadline }

  /// Starts the wait of a command at a time in milliseconds, or returns nil if the command isn't valid.
  init?(_ call: KeyValueCall, _ reply: Reply, at now: UInt64) {
    guard let blocked = BlockingCommandWaitSpec(call.arguments, in: call.namespace, reply: reply) else {
      return nil
    }
    self.call = KeyValueCall(namespace: call.namespace, arguments: blocked.arguments.detached)
    awaited = blocked.awaited
    deadline = blocked.timeout == 0 ? nil : now &+ blocked.timeout
  }

  /// Whether a reply means that a command has to wait.
  ///
  /// - Parameter current: The wait, if the command has run before.
  static func isNeeded(for call: KeyValueCall, after reply: Reply, current: BlockedCall?) -> Bool {
    guard let info = call.info, info.isBlocking else { return false }
    // The key got a value of another type after the client was woken.
    if let current, !current.awaited.isForGroup, reply.signal == .wrongType {
      // With several keys, the error is usually about another key. Waiting would block the clients behind.
      return current.awaited.keys.count == 1 && info.keys != .two
    }
    return info.keys == .behindStreams ? reply.isWaiting : reply == .null || reply == .nullArray
  }

  /// Returns the error for a reader whose group or stream is gone, or nil for any other reply.
  func lossOfGroup(_ reply: Reply) -> Reply? {
    guard awaited.isForGroup else { return nil }
    switch reply.signal {
    case .wrongType: return .error("UNBLOCKED the stream key no longer exists")
    case .noGroup:
      return .error(
        CommandError.noGroup("the consumer group this client was blocked on no longer exists").text)
    default: return nil
    }
  }

  /// Whether a wait survives a failure. Without a leader, there is nothing to take anyway.
  static func survives(_ error: ReplicaError) -> Bool {
    guard case .notExecuted(let reason) = error else { return false }
    return [.noLeader, .deadline, .leaderChanged].contains(reason)
  }
}
