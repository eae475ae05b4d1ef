import RaftCore
import RaftServer

// Commands that wait until a key has an element to take.

/// A command that found nothing, and runs again when that may have changed.
struct WaitingCall: Sendable {
  let call: KeyValueCall
  let awaited: AwaitedKeys
  /// The end of the wait in milliseconds; nil for no limit.
  let deadline: UInt64?
  /// Whether the command must run again.
  var isWoken = false
  /// Whether the wait timed out while the command was running.
  var isOver = false
}

extension RESPConnection {
  /// Whether the replies mean that a command has to wait.
  func hasToWait(_ calls: [KeyValueCall], _ replies: [Reply]) -> Bool {
    guard mayHaveToWait else { return false }
    // The key got a value of another type after the client was woken.
    if let waiting, !waiting.awaited.isForGroup, replies == [.error(CommandError.wrongType.text)] {
      // With several keys, the error is usually about another key. Waiting would block the clients behind.
      return waiting.awaited.keys.count == 1
        && CommandTable.command(of: waiting.call.arguments)?.keys != KeyPositions.two
    }
    guard calls.count == 1, replies.count == 1, let info = CommandTable.command(of: calls[0].arguments),
      info.isBlocking
    else { return false }
    return info.keys == .behindStreams
      ? replies[0].isWaiting : replies[0] == .null || replies[0] == .nullArray
  }

  /// Returns the error for a waiting reader whose group or stream is gone, or nil for any other reply.
  func lossOfGroup(_ replies: [Reply]) -> Reply? {
    guard mayHaveToWait, waiting?.awaited.isForGroup == true, case .error(let text)? = replies.first else {
      return nil
    }
    if text.utf8.starts(with: "WRONGTYPE".utf8) { return .error("UNBLOCKED the stream key no longer exists") }
    guard text.utf8.starts(with: "NOGROUP".utf8) else { return nil }
    return .error("NOGROUP the consumer group this client was blocked on no longer exists")
  }

  /// Starts or continues the wait of a command that found nothing.
  mutating func wait(for call: KeyValueCall, _ reply: Reply) {
    // The client may have left, and must not take an element. If it still reads, it needs an answer.
    guard !isInputOver else { return endWaiting() }
    if var waiting {
      guard !waiting.isOver else { return endWaiting() }
      waiting.isWoken = false
      self.waiting = waiting
      return
    }
    guard let info = CommandTable.command(of: call.arguments) else { return }
    if let ids = reply.waitingFrom { return wait(forEntriesAfter: ids, call, info) }
    let words = CommandCall(arguments: call.arguments, namespace: call.namespace, info: info)
    let position = info.keys == .counted ? 1 : words.count - 1
    let patience = (try? words.timeout(position)) ?? 0
    // With two keys, the element is taken from the first one.
    let keys = info.keyIndices(of: call.arguments).prefix(info.keys == .two ? 1 : .max).map {
      call.arguments[$0]
    }
    waiting = WaitingCall(
      call: call,
      awaited: AwaitedKeys(
        namespace: call.namespace, keys: keys, kind: info.categories.contains("list") ? .list : .sortedSet),
      deadline: patience == 0 ? nil : max(arrival, answerTime) &+ patience)
  }

  /// Starts to wait for new entries of streams.
  private mutating func wait(forEntriesAfter ids: [Bytes], _ call: KeyValueCall, _ info: CommandInfo) {
    let words = CommandCall(arguments: call.arguments, namespace: call.namespace, info: info)
    guard let request = try? CommandInterpreter.StreamRequest(words), let patience = request.patience else {
      return
    }
    let renamed = KeyValueCall(
      namespace: call.namespace,
      arguments: Array(call.arguments.prefix(call.arguments.count - ids.count)) + ids)
    waiting = WaitingCall(
      call: renamed,
      awaited: AwaitedKeys(
        namespace: call.namespace, keys: request.keys, kind: .stream, group: request.group?.name),
      deadline: patience == 0 ? nil : max(arrival, answerTime) &+ patience)
  }

  /// Notes that there may be an element to take. The caller must call ``next(_:)`` afterwards.
  mutating func wake() { waiting?.isWoken = true }

  /// Ends the wait with the reply that there was nothing to take.
  mutating func endWaiting() {
    waiting = nil
    writer.write(.nullArray)
  }

  /// Ends the wait at the request of another client. Returns false if this client isn't waiting.
  mutating func unblock(isError: Bool) -> Bool {
    guard let waiting, !isUnderway, !waiting.isWoken else { return false }
    guard isError else {
      endWaiting()
      return true
    }
    self.waiting = nil
    writer.write(.error("UNBLOCKED client unblocked via CLIENT UNBLOCK"))
    return true
  }

  /// Ends the wait if it has timed out.
  mutating func advanceWaiting(to now: UInt64) {
    guard let waiting, let deadline = waiting.deadline, now >= deadline else { return }
    // If this client was woken, it must still look for the element, because no other client was woken for it.
    if isUnderway || waiting.isWoken { self.waiting?.isOver = true } else { endWaiting() }
  }

  /// Whether a failed command continues to wait. Without a leader, there is nothing to take anyway.
  mutating func keepsWaiting(after error: ReplicaError) -> Bool {
    guard waiting != nil, !isInputOver, case .notExecuted(let reason) = error,
      [.noLeader, .deadline, .leaderChanged].contains(reason)
    else { return false }
    guard waiting?.isOver == false else {
      endWaiting()
      return true
    }
    waiting?.isWoken = true
    return true
  }
}
