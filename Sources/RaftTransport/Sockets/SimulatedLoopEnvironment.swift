import RaftSystem

/// A simulator's replacement for the system below an ``EventLoop``: its thread, clocks, sockets and other threads.
///
/// Such a loop has no thread. The world calls ``EventLoop/turn()`` when the loop was woken, a socket is ready or a timer
/// is due, so its `wait` never waits. Its descriptors are negative, so a system call that only sets an option of a
/// socket fails without effect.
package protocol SimulatedLoopEnvironment: SocketEventQueue, Sendable {
  /// The time of the monotonic clock.
  var nanoseconds: UInt64 { get }
  /// The time since 1970.
  var wallMilliseconds: UInt64 { get }

  /// Creates another loop in the same process.
  func makeLoop(label: String) -> EventLoop
  /// Runs `body` later, after all work that was passed with the same label.
  func offload(to label: String, _ body: @escaping @Sendable () -> Void)
  /// Runs a job like ``offload(to:_:)``, but on the loop's thread. No turn follows until the job has ended, or has taken so
  /// long that the stand-in takes the loop over.
  func runInline(for label: String, _ job: @escaping @Sendable () -> Void)
  /// Runs `work`. If that takes long, it calls `standIn` before or after it, and may then run turns of the loop.
  func stepAside(for work: () -> Void, standIn: () -> Void)
  /// Runs the work of ``stepAside(for:standIn:)`` now, unless it has ended.
  func awaitWorkAside()

  /// The executor of the tasks that use the loop; nil if there are none.
  var executor: (any TaskExecutor)? { get }
  /// Runs a turn now, if the caller would otherwise wait for it on the world's only thread.
  func turnForCaller()
  /// Runs `body` after a time, off the loop.
  func after(milliseconds: UInt64, _ body: @escaping @Sendable () -> Void)
  /// Returns a number that follows from the world's seed.
  func draw(in range: ClosedRange<UInt64>) -> UInt64
  /// Notes that the process asks for a lease, so that a simulated pause can outlast it.
  func note(lease: Duration)

  /// Returns both ends of a connection inside the process.
  func makeSocketPair() -> [Int32]
  /// Returns a socket that listens at an address.
  func listen(on endpoint: Endpoint) -> Int32
  /// Returns a connection that waits at a listening socket, and the numeric address of its other side.
  func accept(on listener: Int32) -> (descriptor: Int32, remote: Endpoint)?
  /// Returns a socket that becomes writable when it is connected, or has failed.
  func connect(to endpoint: Endpoint, unacknowledgedMilliseconds: UInt64) -> Int32
  /// Returns the error of a socket, or 0.
  func pendingError(_ descriptor: Int32) -> Int32
  func send(_ bytes: UnsafeRawBufferPointer, on descriptor: Int32) -> SocketCallResult
  func receive(into buffer: UnsafeMutableRawBufferPointer, on descriptor: Int32) -> SocketCallResult
  /// Sends the end of the stream. Returns false if the connection is broken.
  func endOutput(_ descriptor: Int32) -> Bool
  func close(_ descriptor: Int32)
}
