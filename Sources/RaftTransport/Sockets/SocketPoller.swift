import RaftSystem

/// An object that is notified when a socket is ready.
protocol PollTarget: AnyObject {
  /// Called when the socket is ready for reading or writing, as requested, or the other side has closed the
  /// connection.
  func socketIsReady(isReadable: Bool, isWritable: Bool)
}

/// Watches and waits for all sockets of a loop, and notifies their targets.
///
/// Confined to its loop, except for ``wake()``.
final class SocketPoller {
  /// The identity of a watched socket. If a later socket has the same descriptor, its token differs.
  struct Token: Hashable {
    fileprivate let slot: UInt32
    fileprivate let generation: UInt32

    fileprivate var mark: UInt64 { UInt64(generation) << 32 | UInt64(slot) }
  }

  private struct Slot {
    var target: (any PollTarget)?
    var descriptor: Int32 = -1
    var generation: UInt32 = 0
  }

  private let queue: any SocketEventQueue
  /// The number of waits so far.
  private(set) var turns: UInt64 = 0
  private var slots: [Slot] = []
  private var free: [UInt32] = []

  init(_ queue: any SocketEventQueue) { self.queue = queue }

  /// Ends the current wait, or the next one. Can be called from any thread.
  func wake() { queue.wake() }

  /// Starts to watch a socket.
  ///
  /// - Returns: Its token, or nil if the system rejects it.
  func add(_ socket: Int32, _ interest: SocketInterest, for target: any PollTarget) -> Token? {
    let slot = free.popLast() ?? UInt32(slots.count)
    if Int(slot) == slots.count { slots.append(Slot()) }
    slots[Int(slot)].target = target
    slots[Int(slot)].descriptor = socket
    let token = Token(slot: slot, generation: slots[Int(slot)].generation)
    guard queue.add(socket, interest, mark: token.mark) else {
      release(token)
      return nil
    }
    return token
  }

  /// Changes the events that a socket is watched for.
  func change(_ token: Token, to interest: SocketInterest) {
    queue.change(slots[Int(token.slot)].descriptor, to: interest, mark: token.mark)
  }

  /// Stops watching a socket. Its target receives no more calls, and the descriptor may be closed.
  func remove(_ token: Token) {
    guard slots[Int(token.slot)].generation == token.generation else { return }
    queue.remove(slots[Int(token.slot)].descriptor)
    release(token)
  }

  private func release(_ token: Token) {
    slots[Int(token.slot)].target = nil
    slots[Int(token.slot)].generation &+= 1
    free.append(token.slot)
  }

  /// Waits until a socket is ready, ``wake()`` is called or the time is up, and then notifies the targets of
  /// ready sockets.
  func poll(milliseconds: UInt64) {
    turns &+= 1
    queue.wait(nanoseconds: milliseconds * 1_000_000) { readiness in
      let slot = slots[Int(readiness.mark & 0xFFFF_FFFF)]
      // A target that was notified earlier may have closed this socket.
      guard slot.generation == UInt32(readiness.mark >> 32), let target = slot.target else { return }
      target.socketIsReady(isReadable: readiness.isReadable, isWritable: readiness.isWritable)
    }
  }
}
