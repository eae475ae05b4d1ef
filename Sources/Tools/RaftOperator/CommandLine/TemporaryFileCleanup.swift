import Dispatch
import RaftStore
import RaftSystem
import Synchronization

/// Removes a command's temporary copies of the data if a signal ends it. The signal still ends the process, so that a
/// shell knows the reason.
package enum TemporaryFileCleanup {
  private static let lock = DispatchSemaphore(value: 1)
  /// `nonisolated(unsafe)`: the lock guards it.
  nonisolated(unsafe) private static var paths: [String] = []
  private static let received = Atomic<Int32>(0)
  private static let alarm = Atomic<Int32>(-1)
  private static let handlesSignals = Atomic(true)

  /// A handler must not allocate, so it only wakes a thread through a pipe.
  private static let installation: Void = {
    var ends: [Int32] = [0, 0]
    guard handlesSignals.load(ordering: .relaxed), pipe(&ends) == 0 else { return }
    received.store(0, ordering: .relaxed)
    alarm.store(ends[1], ordering: .relaxed)
    DispatchQueue.global().async { [source = ends[0]] in
      var byte: UInt8 = 0
      while read(source, &byte, 1) < 0, errno == EINTR {}
      withPaths { _ in }
    }
    for number in [SIGINT, SIGTERM, SIGHUP, SIGQUIT, SIGPIPE] {
      // A signal that is ignored, as under `nohup`, stays so. SIG_IGN is 1; Swift's runtime may handle SIGQUIT.
      let former = withUnsafeBytes(of: signal(number, SIG_IGN)) { $0.load(as: Int.self) }
      guard former != 1 else { continue }
      signal(number) { number in
        var byte: UInt8 = 0
        TemporaryFileCleanup.received.store(number, ordering: .sequentiallyConsistent)
        _ = write(TemporaryFileCleanup.alarm.load(ordering: .relaxed), &byte, 1)
      }
    }
  }()

  /// Whether a signal waits for the end of ``postponing(_:)``.
  package static var isInterrupted: Bool { received.load(ordering: .sequentiallyConsistent) != 0 }

  /// Leaves the signals to a node, which must stop gracefully. Call this first.
  package static func leaveSignalsAlone() { handlesSignals.store(false, ordering: .relaxed) }

  /// Announces a file or a directory of this process.
  static func add(_ path: String) { withPaths { $0.append(path) } }

  static func keep(_ path: String) { withPaths { $0.removeAll { $0 == path } } }

  static func remove(_ path: String) {
    withPaths { _ in VolumeDirectory.removeTree(path) }
    keep(path)
  }

  /// Runs work that cleans up by itself. It should end soon after ``isInterrupted``.
  package static func postponing<Value>(_ body: () throws -> Value) rethrows -> Value {
    try withPaths { _ in try body() }
  }

  private static func withPaths<Value>(_ body: (inout [String]) throws -> Value) rethrows -> Value {
    _ = installation
    lock.wait()
    defer {
      if isInterrupted { end() }
      lock.signal()
    }
    return try body(&paths)
  }

  private static func end() -> Never {
    for path in paths {
      // Under another name, a directory gets no more files from the threads that still run.
      let aside = "\(path).\(getpid()).removed"
      if rename(path, aside) == 0 { VolumeDirectory.removeTree(aside) }
      VolumeDirectory.removeTree(path)
    }
    let number = received.load(ordering: .sequentiallyConsistent)
    signal(number, SIG_DFL)
    kill(getpid(), number)
    // The first process of a container survives its own signal.
    _exit(128 + number)
  }
}
