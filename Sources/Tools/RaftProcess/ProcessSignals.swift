import Dispatch
import RaftSystem

/// Turns SIGTERM, SIGINT and SIGHUP into a stream. SIGPIPE is ignored, because a client that disconnects must
/// not end the node.
package final class ProcessSignals: Sendable {
  /// The signals, in the order of their arrival.
  let received: AsyncStream<Int32>
  private let queue = DispatchQueue(label: "raftnode.signals")

  /// Dispatch only observes a signal, which also ends the process unless it is ignored. This must run only once. Otherwise, a
  /// second instance could replace the handler that Dispatch installs on Linux, and the node would never stop.
  private static let ignoreSignals: Void = {
    for number in [SIGPIPE, SIGTERM, SIGINT, SIGHUP] { signal(number, SIG_IGN) }
  }()

  package init() {
    let (received, continuation) = AsyncStream.makeStream(
      of: Int32.self, bufferingPolicy: .unbounded)
    self.received = received
    Self.ignoreSignals
    for number in [SIGTERM, SIGINT, SIGHUP] {
      // The source is created and activated on its own queue. Elsewhere, libdispatch's epoll back end races
      // with itself.
      queue.sync {
        let source = DispatchSource.makeSignalSource(signal: number, queue: queue)
        source.setEventHandler {
          // Keeps the source alive. A released source never fires again.
          withExtendedLifetime(source) { _ = continuation.yield(number) }
        }
        source.activate()
      }
    }
  }

  static func name(of number: Int32) -> String {
    switch number {
    case SIGTERM: "SIGTERM"
    case SIGINT: "SIGINT"
    default: "SIGHUP"
    }
  }
}
