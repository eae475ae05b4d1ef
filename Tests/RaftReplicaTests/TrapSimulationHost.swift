import RaftCore
import RaftStore
import RaftTransport
import Synchronization

@testable import RaftReplica
@testable import RaftReplicaSupport

/// A list of the commands that have run. Its process decides which ones trap.
struct FragileList: StateMachine {
  /// Runs with each command and its revision.
  let execute: @Sendable (Int, UInt64) -> Void
  var items: [Int] = []

  mutating func apply(_ command: Int, at context: ApplyContext) -> Int {
    execute(command, context.revision)
    items.append(command)
    return items.count
  }

  func read(_ query: Void) -> [Int] { items }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(contentsOf: items) }

  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    items = try reader.readArray()
  }
}

final class MemoryTrapSlots: TrapSlots {
  let slots = Mutex<[Bytes]>([])

  func readTraps() -> [Bytes] { slots.withLock { $0 } }

  func writeTrap(_ bytes: Bytes, in slot: Int) -> Bool {
    slots.withLock { if slot < $0.count { $0[slot] = bytes } else { $0.append(bytes) } }
    return true
  }
}

/// A machine of a ``TrapSimulation``, with its disk and its current process.
///
/// It is `@unchecked Sendable` because the simulation has one thread.
final class TrapSimulationHost: @unchecked Sendable {
  enum Build: UInt32, CaseIterable {
    case usual
    /// It applies every command.
    case fixed
    /// It also traps on some good commands, even in a replay.
    case bad
  }

  let member: Member
  var build = Build.usual
  var store = MemoryLogStore()
  let traps = MemoryTrapSlots()
  let checks = MemoryCheckStorage()
  var driver: Driver?
  var journal: TrapJournal?
  /// Whether the process has trapped. Nothing that it has done since then counts.
  var hasTrapped = false
  var hasRun = false
  /// The commands of the process's pending writes, by ticket.
  var requests: [UInt64: Int] = [:]
  /// The steps at which the host starts again, its disk writes again, and it is connected again.
  var (downUntil, stalledUntil, isolatedUntil) = (0, 0, 0)

  init(number: Int) {
    member = Member(id: NodeID(UInt64(number + 1)), address: "10.0.0.\(number + 1):5000", store: .durable)
  }

  /// The applier of the running process.
  var applier: Applier<FragileList>? { driver?.freeApplier.typed(as: FragileList.self) }

  func start(
    _ options: ReplicaOptions, boot: UInt64, at moment: MonotonicAndWallTime,
    execute: @escaping @Sendable (Int, UInt64) -> Void
  ) throws {
    let blank = Applier(FragileList(execute: execute), options: options)
    var recovered = store.recover()
    let applier = try Applier.starting(from: blank, &recovered, in: &store)
    guard let recovered else { throw StoreError.failed("the host has no log") }
    driver = try Driver(
      id: member.id, boot: boot, address: member.address, blank: blank, applier: applier,
      recovered: recovered,
      keepsLogBehindSnapshot: true, options: options, seed: boot, now: moment)
    journal = TrapJournal(in: traps, id: boot, isFirstProcess: !hasRun) { [build] in build.rawValue }
    driver?.recordTraps(in: journal)
    driver?.resumeChecks(from: checks.record.withLock { $0 }, on: checks)
    (hasTrapped, hasRun, requests) = (false, true, [:])
  }

  /// Does the driver's work, and returns its frames. An entry may be applied and acknowledged before the disk has it.
  func serve(at moment: MonotonicAndWallTime, isDiskWorking: Bool) throws -> [(to: NodeID, frame: Frame)] {
    guard var driver = driver.take() else { return [] }
    defer { self.driver = driver }
    driver.advance(to: moment)
    while !hasTrapped {
      while !hasTrapped, driver.flush() {}
      guard !hasTrapped, isDiskWorking, let task = driver.takeDiskTask(isDetached: false) else { break }
      let result = try task.perform(on: &store)
      driver.didComplete(result)
    }
    guard !hasTrapped else { return [] }
    if let failure = driver.failure { throw failure }
    var frames: [(to: NodeID, frame: Frame)] = []
    for outbox in driver.effects.takeOutboxes() {
      var decoder = FrameDecoder(frameBytesMax: 1 << 24)
      decoder.append(outbox.writer.bytes)
      while let frame = try decoder.next() { frames.append((outbox.peer, frame)) }
    }
    return frames
  }
}
