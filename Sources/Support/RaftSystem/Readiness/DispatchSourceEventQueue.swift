import Dispatch
import Synchronization

/// Waits for sockets with libdispatch sources, which are available on every system that runs Swift.
///
/// When a source fires, it is suspended until its socket has been reported and the next wait begins.
/// Counter-example to keeping it active: if a socket is not read at once, its source fires endlessly and uses
/// up a whole processor.
///
/// If a connection closes while it is not watched for any events, that is reported as soon as it is watched
/// again.
///
/// `@unchecked Sendable` because the watches are used only on `queue`, and a lock guards the ready sockets.
final class DispatchSourceEventQueue: SocketEventQueue, @unchecked Sendable {
  private struct Mailbox {
    var ready: [(descriptor: Int32, readiness: SocketReadiness)] = []
    var isWoken = false
  }

  private let queue = DispatchQueue(label: "raftnode.sockets")
  private let signal = DispatchSemaphore(value: 0)
  private let mailbox = Mutex(Mailbox())
  private var watches: [Int32: WatchedSocket] = [:]
  /// The sockets reported by the last wait.
  private var told: [Int32] = []

  deinit { for watch in watches.values { watch.cancel() } }

  func add(_ descriptor: Int32, _ interest: SocketInterest, mark: UInt64) -> Bool {
    // The source is created on its own queue. Otherwise, libdispatch's back end for epoll has a race with
    // itself.
    queue.sync {
      let watch = WatchedSocket(descriptor, on: queue, mark: mark) { [weak self] in self?.note(descriptor, $0)
      }
      watches[descriptor] = watch
      watch.interest = interest
    }
    return true
  }

  func change(_ descriptor: Int32, to interest: SocketInterest, mark: UInt64) {
    queue.async { [self] in
      watches[descriptor]?.mark = mark
      watches[descriptor]?.interest = interest
    }
  }

  func remove(_ descriptor: Int32) {
    let watch = queue.sync { watches.removeValue(forKey: descriptor) }
    watch?.cancel()
    // Until then, libdispatch uses the descriptor, which the system could assign to the next socket.
    watch?.hasEnded.wait()
  }

  private func note(_ descriptor: Int32, _ interest: SocketInterest) {
    guard let watch = watches[descriptor] else { return }
    watch.told.formUnion(interest)
    let readiness = SocketReadiness(
      mark: watch.mark, isReadable: interest == .reading, isWritable: interest == .writing)
    wake { $0.ready.append((descriptor, readiness)) }
  }

  func wake() { wake { _ in } }

  private func wake(_ change: (inout Mailbox) -> Void) {
    let mustSignal = mailbox.withLock { mailbox in
      change(&mailbox)
      defer { mailbox.isWoken = true }
      return !mailbox.isWoken
    }
    if mustSignal { signal.signal() }
  }

  func wait(nanoseconds: UInt64, _ tell: (SocketReadiness) -> Void) {
    if !told.isEmpty {
      queue.async { [told, self] in for descriptor in told { watches[descriptor]?.told = [] } }
    }
    _ = signal.wait(timeout: .now() + .nanoseconds(Int(clamping: nanoseconds)))
    let ready = mailbox.withLock { mailbox in
      // From now on, every wake-up must signal again.
      mailbox.isWoken = false
      defer { mailbox.ready = [] }
      return mailbox.ready
    }
    told = ready.map(\.descriptor)
    for (_, readiness) in ready { tell(readiness) }
  }
}

/// A socket with its two sources. Each source is active while its event is wanted and no earlier report is
/// still to be handled.
///
/// `@unchecked Sendable` because it is used on the queue of its sources, and ended after its last other use.
private final class WatchedSocket: @unchecked Sendable {
  private let reading: any DispatchSourceRead
  private let writing: any DispatchSourceWrite
  private var running: SocketInterest = []
  /// The group that is done when libdispatch has released the descriptor.
  let hasEnded = DispatchGroup()
  var mark: UInt64
  var interest: SocketInterest = [] { didSet { settle() } }
  var told: SocketInterest = [] { didSet { settle() } }

  init(
    _ descriptor: Int32, on queue: DispatchQueue, mark: UInt64, tell: @escaping (SocketInterest) -> Void
  ) {
    self.mark = mark
    reading = DispatchSource.makeReadSource(fileDescriptor: descriptor, queue: queue)
    writing = DispatchSource.makeWriteSource(fileDescriptor: descriptor, queue: queue)
    reading.setEventHandler { tell(.reading) }
    writing.setEventHandler { tell(.writing) }
    for source in [reading, writing] as [any DispatchSourceProtocol] {
      hasEnded.enter()
      source.setCancelHandler { [hasEnded] in hasEnded.leave() }
    }
  }

  private func settle() {
    let wanted = interest.subtracting(told)
    set(reading, .reading, wanted)
    set(writing, .writing, wanted)
    running = wanted
  }

  private func set(_ source: any DispatchSourceProtocol, _ kind: SocketInterest, _ wanted: SocketInterest) {
    guard wanted.contains(kind) != running.contains(kind) else { return }
    if wanted.contains(kind) { source.resume() } else { source.suspend() }
  }

  /// Cancels both sources. A suspended one must be resumed, because it would never report the end of its
  /// cancellation.
  func cancel() {
    reading.cancel()
    writing.cancel()
    if !running.contains(.reading) { reading.resume() }
    if !running.contains(.writing) { writing.resume() }
  }
}
