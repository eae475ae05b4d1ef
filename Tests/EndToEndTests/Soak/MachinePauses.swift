import Foundation
import Synchronization

@testable import RaftSmokeTests

/// The times at which the machine itself delayed a program that does almost nothing.
///
/// Other programs on the machine can delay a sync for seconds, because the file system writes their data
/// first. No cluster can acknowledge durable writes during that time, so it doesn't count as time spent
/// waiting for the cluster.
final class MachinePauses: Sendable {
  private static let interval: UInt32 = 20_000
  /// The shortest delay that counts, in nanoseconds.
  private static let shortest: UInt64 = 50_000_000

  private struct State {
    var pauses: [Range<UInt64>] = []
    var roundBegan = monotonicNanoseconds()
    var isStopping = false
  }

  private let state = Mutex(State())

  /// Writes and syncs a few bytes repeatedly until `stop`.
  func watch(_ folder: String) throws {
    let path = "\(folder)/pauses"
    guard FileManager.default.createFile(atPath: path, contents: nil),
      let file = FileHandle(forWritingAtPath: path)
    else { throw NeverHappened("\(path) can be written") }
    while !state.withLock({ $0.isStopping }) {
      usleep(Self.interval)
      try file.write(contentsOf: Data("a round\n".utf8))
      try file.synchronize()
      state.withLock { state in
        let now = monotonicNanoseconds()
        if now - state.roundBegan > Self.shortest { state.pauses.append(state.roundBegan..<now) }
        state.roundBegan = now
      }
    }
  }

  func stop() { state.withLock { $0.isStopping = true } }

  /// The total length of the pauses since `start`, in nanoseconds.
  func length(since start: UInt64) -> UInt64 {
    state.withLock { state in
      let now = monotonicNanoseconds()
      let current = now - state.roundBegan > Self.shortest ? [state.roundBegan..<now] : []
      return (state.pauses.reversed().prefix { $0.upperBound > start } + current)
        .reduce(0) { $0 + $1.clamped(to: start..<now).count64 }
    }
  }

  var description: String {
    state.withLock { state in
      let lengths = state.pauses.map { $0.count64 / 1_000_000 }
      return "the machine paused \(lengths.count) times, \(lengths.max() ?? 0) ms at most, "
        + "\(lengths.reduce(0, +)) ms in all"
    }
  }
}

extension Range<UInt64> {
  fileprivate var count64: UInt64 { upperBound - lowerBound }
}
