import Synchronization

/// The lines that one connection receives for one watch, on their way from the store's loop to a task.
final class WatchEventBuffer: Sendable {
  private enum Ending {
    case open
    case awaited(@Sendable () -> Void)
    case happened
  }

  /// The name of the watch on its connection.
  let id: UInt64
  private let continuation: AsyncStream<NodeResponseMessage>.Continuation
  private let unreadBytes = Atomic(0)
  private let ending = Mutex(Ending.open)

  /// The size of unread lines at which a subscription ends. Its reader subscribes again when it has caught up,
  /// so further events wait in the node's history and not in this process.
  private static let unreadBytesMax = 4 << 20

  private init(id: UInt64, _ continuation: AsyncStream<NodeResponseMessage>.Continuation) {
    self.id = id
    self.continuation = continuation
    continuation.onTermination = { [weak self] _ in self?.noteEnding() }
  }

  /// The reading end. Dropping it ends the watch.
  struct Reader {
    let subscription: WatchEventBuffer
    private var lines: AsyncStream<NodeResponseMessage>.Iterator

    init(id: UInt64) {
      let (stream, continuation) = AsyncStream.makeStream(of: NodeResponseMessage.self)
      subscription = WatchEventBuffer(id: id, continuation)
      lines = stream.makeAsyncIterator()
    }

    /// Returns the next line, or nil if the subscription has ended or the task is cancelled.
    mutating func next() async -> NodeResponseMessage? {
      guard let line = await lines.next() else { return nil }
      subscription.unreadBytes.subtract(WatchEventBuffer.bytes(of: line), ordering: .relaxed)
      return line
    }
  }

  private static func bytes(of line: NodeResponseMessage) -> Int { line.document.text.count + 512 }

  /// Queues a line for the reader.
  ///
  /// - Returns: False if the subscription must end, because its reader is gone or too far behind.
  func deliver(_ line: NodeResponseMessage) -> Bool {
    let unread = unreadBytes.add(Self.bytes(of: line), ordering: .relaxed).newValue
    if case .terminated = continuation.yield(line) { return false }
    return unread < Self.unreadBytesMax
  }

  func end() { continuation.finish() }

  /// Calls `handler` when the reader is gone or cancelled, or at once if it is already.
  func whenDropped(_ handler: @escaping @Sendable () -> Void) {
    let previous = ending.withLock { exchange(&$0, with: .awaited(handler)) }
    if case .happened = previous { handler() }
  }

  private func noteEnding() {
    if case .awaited(let handler) = ending.withLock({ exchange(&$0, with: .happened) }) { handler() }
  }
}
