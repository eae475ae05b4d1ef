import Dispatch
import RaftSystem

/// Turns SIGTERM, SIGINT and SIGHUP into streams. SIGPIPE is ignored, because a client that disconnects must
/// not end the node.
package enum ProcessSignals {
  /// Returns two streams, each of which gets every signal from now on. A stream serves only one reader, and a restore runs
  /// two replicas.
  ///
  /// Call this only once. A second call could replace the handler that Dispatch installs on Linux, and the node would never stop.
  package static func observe() -> (first: AsyncStream<Int32>, second: AsyncStream<Int32>) {
    let first = AsyncStream.makeStream(of: Int32.self)
    let second = AsyncStream.makeStream(of: Int32.self)
    let continuations = [first.continuation, second.continuation]
    let queue = DispatchQueue(label: "raftnode.signals")
    // Dispatch only observes a signal, which also ends the process unless it is ignored.
    for number in [SIGPIPE, SIGTERM, SIGINT, SIGHUP] { signal(number, SIG_IGN) }
    for number in [SIGTERM, SIGINT, SIGHUP] {
      // The source is created and activated on its own queue. Elsewhere, libdispatch's epoll back end races
      // with itself.
      queue.sync {
        let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
        source.setEventHandler {
          // Keeps the source alive. A released source never fires again.
          withExtendedLifetime(source) {
            for continuation in continuations { continuation.yield(number) }
          }
        }
        source.activate()
      }
    }
    return (first.stream, second.stream)
  }

  static func name(of number: Int32) -> String {
    switch number {
    case SIGTERM: "SIGTERM"
    case SIGINT: "SIGINT"
    default: "SIGHUP"
    }
  }
}
