/// Waits for many sockets at once. Confined to one thread, except for ``wake()``.
package protocol SocketEventQueue: AnyObject {
  /// Starts to watch a socket.
  ///
  /// - Parameters:
  ///   - descriptor: The socket.
  ///   - interest: The events to watch for.
  ///   - mark: The number that identifies the socket when it is ready. It can be anything except the highest
  ///     number.
  /// - Returns: False if the system rejects the socket. In that case, `errno` contains the reason.
  func add(_ descriptor: Int32, _ interest: SocketInterest, mark: UInt64) -> Bool

  /// Changes the events that a socket is watched for.
  func change(_ descriptor: Int32, to interest: SocketInterest, mark: UInt64)

  /// Stops watching a socket. Call this before closing it.
  func remove(_ descriptor: Int32)

  /// Waits until a socket is ready, ``wake()`` is called or the time is up. Events that were not handled are
  /// reported again.
  func wait(nanoseconds: UInt64, _ tell: (SocketReadiness) -> Void)

  /// Ends the current wait, or the next one. Can be called from any thread.
  func wake()
}

/// The events that a socket is watched for.
package struct SocketInterest: OptionSet, Sendable {
  package let rawValue: UInt8
  package init(rawValue: UInt8) { self.rawValue = rawValue }
  /// Data has arrived, or the other side will send nothing more.
  package static let reading = SocketInterest(rawValue: 1)
  /// More data can be sent.
  package static let writing = SocketInterest(rawValue: 2)
}

package struct SocketReadiness: Sendable {
  /// The mark of the socket.
  package var mark: UInt64
  /// Whether it can be read from. If the connection is closed, both properties are true.
  package var isReadable: Bool
  /// Whether it can be written to.
  package var isWritable: Bool

  package init(mark: UInt64, isReadable: Bool, isWritable: Bool) {
    (self.mark, self.isReadable, self.isWritable) = (mark, isReadable, isWritable)
  }
}

/// The choice of a queue that waits for sockets.
package enum SocketEventQueueFactory {
  /// The environment variable that selects the queue. With the value `dispatch`, Linux uses the same one as
  /// other systems.
  package static let variable = "RAFTNODE_SOCKETS"

  /// Creates the best queue that the system supports.
  package static func makeQueue() -> any SocketEventQueue {
    #if os(Linux)
    if getenv(variable).map({ String(cString: $0) }) != "dispatch" { return EpollQueue() }
    #endif
    return DispatchSourceEventQueue()
  }
}
