import RaftCore
import Synchronization

/// One connection of a ``PeerNetwork``. It joins the tasks that read and write to the link on the loop.
///
/// `@unchecked Sendable` because the handler is confined to the loop, and the rest is thread-safe.
final class CustomNetworkConnection: @unchecked Sendable {
  enum Event: Sendable {
    case opened
    case received(Bytes)
    case closed(reason: String)
  }

  /// The receiver of events; nil once the stream is closed.
  var handler: ((Event) -> Void)?
  private let loop: EventLoop
  private let output = AsyncStream.makeStream(of: Bytes.self)
  private let closing = AsyncStream.makeStream(of: Never.self)
  private let queuedBytes = Atomic(0)
  private let hasRun = Atomic(false)

  init(on loop: EventLoop) { self.loop = loop }

  /// The number of bytes that the network hasn't taken yet.
  var pendingBytes: Int { queuedBytes.load(ordering: .relaxed) }

  // MARK: - On the loop

  func write(_ bytes: Bytes) {
    queuedBytes.add(bytes.count, ordering: .relaxed)
    output.continuation.yield(bytes)
  }

  /// Closes the stream without an event, once its bytes are written or the time has passed.
  func close(flushingFor milliseconds: UInt64 = 0) {
    handler = nil
    output.continuation.finish()
    guard milliseconds > 0 else { return closing.continuation.finish() }
    loop.schedule(after: milliseconds) { [closing] in closing.continuation.finish() }
  }

  // MARK: - In the network's tasks

  func run<Input: AsyncSequence & Sendable>(
    _ input: Input, _ write: @escaping @Sendable (Bytes) async throws -> Void
  ) async where Input.Element == Bytes {
    let hasRunBefore = hasRun.exchange(true, ordering: .relaxed)
    precondition(!hasRunBefore, "PeerNetwork.connect runs its link once")
    await report(.opened)
    await withThrowingTaskGroup(of: Void.self) { group in
      // Reading waits for the loop, so a fast peer can't fill its mailbox.
      group.addTask { for try await bytes in input { await self.report(.received(bytes)) } }
      group.addTask {
        for await bytes in self.output.stream {
          try Task.checkCancellation()
          try await write(bytes)
          self.queuedBytes.subtract(bytes.count, ordering: .relaxed)
        }
      }
      group.addTask { for await _ in self.closing.stream {} }
      var reason = "closed by the other side"
      if case .failure(let error) = await group.nextResult() { reason = "\(error)" }
      group.cancelAll()
      await report(.closed(reason: reason))
    }
  }

  func report(_ event: Event) async {
    await withCheckedContinuation { done in
      loop.async { [self] in
        let receiver = handler
        if case .closed = event { close() }
        receiver?(event)
        done.resume()
      }
    }
  }
}
