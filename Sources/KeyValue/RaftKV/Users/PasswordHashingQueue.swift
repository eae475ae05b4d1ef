import Dispatch
import RaftTransport

/// Hashes passwords on a separate thread, one after the other, which also slows down guessing. On the loop, a few logins would
/// take as long as an election timeout.
///
/// Addresses take turns. Counter-example to the order of arrival: one address that guesses passwords delays all others, unless
/// it gets so few places that a fleet behind one address can't log in.
///
/// `@unchecked Sendable`: confined to the node's loop, except for the work itself.
final class PasswordHashingQueue: @unchecked Sendable {
  static let placesMax = 4_096
  static let originPlacesMax = 1_024
  /// The time after which a job is dropped if its clients have hung up.
  private static let orphanMilliseconds: UInt64 = 10_000

  private struct LoopConfinedValue<Value>: @unchecked Sendable { let value: Value }

  private struct Job {
    let places: Int
    let arrival: UInt64
    let isAwaited: () -> Bool
    let start: () -> Void
    let drop: () -> Void
  }

  private let queue = DispatchQueue(label: "raftnode.passwords")
  /// The waiting jobs of each origin that has any, in the order of their turns.
  private var rows: [(origin: UInt64?, places: Int, jobs: [Job])] = []
  private var places = 0
  private var isWorking = false

  /// Runs a closure on the thread, and calls back on `loop`.
  ///
  /// - Parameters:
  ///   - origin: The client's address; nil for a change of users, which wrong passwords must not delay.
  ///   - bytes: The memory that the job holds. A long password takes several places.
  ///   - isAwaited: Whether a client that waits for the result hasn't hung up.
  ///   - handler: Receives nil if the closure doesn't run.
  func perform<Value: Sendable>(
    on loop: EventLoop, from origin: UInt64?, bytes: Int, isAwaited: @escaping () -> Bool = { true },
    _ work: @escaping @Sendable () -> Value, then handler: @escaping (Value?) -> Void
  ) {
    let position = rows.firstIndex { $0.origin == origin }
    // Otherwise, four addresses could take all places.
    let share = origin == nil || places < Self.placesMax / 2 ? Self.originPlacesMax : 2
    guard position.map({ rows[$0].places }) ?? 0 < share, origin == nil || places < Self.placesMax else {
      return handler(nil)
    }
    let confined = LoopConfinedValue(value: handler)
    let job = Job(places: min(1 + bytes / 4_096, 64), arrival: loop.milliseconds, isAwaited: isAwaited) {
      [self] in
      loop.offload(to: queue) { [self] in
        let value = work()
        loop.async { [self] in
          confined.value(value)
          startNext(at: loop.milliseconds)
        }
      }
    } drop: {
      handler(nil)
    }
    if position == nil { rows.append((origin, 0, [])) }
    let row = position ?? rows.count - 1
    rows[row].jobs.append(job)
    rows[row].places += job.places
    places += job.places
    if !isWorking { startNext(at: job.arrival) }
  }

  private func startNext(at now: UInt64) {
    isWorking = true
    while let job = takeNext(at: now) {
      guard Self.isOrphan(job, at: now) else { return job.start() }
      job.drop()
    }
    isWorking = false
  }

  private static func isOrphan(_ job: Job, at now: UInt64) -> Bool {
    now > job.arrival + orphanMilliseconds && !job.isAwaited()
  }

  /// A client that has hung up comes last, but isn't dropped at once. It may have closed only its sending side, or try again.
  private func takeNext(at now: UInt64) -> Job? {
    guard !rows.isEmpty else { return nil }
    var row = rows.remove(at: rows.firstIndex { $0.origin == nil } ?? 0)
    let job = row.jobs.remove(at: row.jobs.firstIndex { $0.isAwaited() || Self.isOrphan($0, at: now) } ?? 0)
    row.places -= job.places
    places -= job.places
    if !row.jobs.isEmpty { rows.append(row) }
    return job
  }
}
