import Foundation
import RaftCore
import RaftJSON
import RaftStore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftServer

/// A machine that counts its commands, in the node's store if it is given one.
private struct Tally<Kind>: StateMachine {
  static var version: Int { 2 }
  var count = 0 { didSet { state?.put(count.encoded(), for: [1]) } }
  var state: MachineState?

  mutating func apply(_ command: Bool, at context: ApplyContext) -> Int {
    count += 1
    return count
  }

  func read(_ query: Void) -> Int { count }
  func snapshot(into writer: inout SnapshotWriter) { writer.write(count) }
  mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    count = try reader.read()
  }
}

extension Tally: StoredStateMachine where Kind == MachineState {
  mutating func keep(in state: MachineState) {
    count = (try? Int(decoding: state.get([1]) ?? [])) ?? 0
    self.state = state
  }

  func frozen(in view: MachineStateView) -> Self { Self(count: count) }
}

@Suite("Operating a program's own machine", .realTime, .timeLimit(.minutes(5)))
final class OperationsTests: Sendable {
  private let folder = FileManager.default.temporaryDirectory.appending(path: UUID().uuidString).path
  private var schedule: BackupState.Schedule { .init(place: "file://\(folder)", seconds: 3_600, keep: 3) }

  init() throws { try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true) }

  deinit { try? FileManager.default.removeItem(atPath: folder) }

  private func start<Kind>(
    _ machine: Tally<Kind>, at address: String, in name: String? = nil
  ) async throws -> Replica<Tally<Kind>> {
    var options = ReplicaOptions()
    (options.servesOperators, options.snapshotEntries) = (true, 1)
    options.checks = StateCheckOptions()
    let store: ReplicaStore = name.map { .folder("\(folder)/\($0)") } ?? .memory()
    let replica = try await Replica.start(machine, at: address, store: store, options: options)
    try await replica.ready()
    return replica
  }

  private func backUpAndRestore<Kind>(_ machine: Tally<Kind>, at address: String) async throws {
    var replica = try await start(machine, at: address, in: "old")
    _ = try await replica.propose(true)
    try await replica.scheduleBackups(schedule)
    _ = await replica.checkNotices.first { $0.kind == .backup && $0.description.contains("is complete") }
    let before = try await replica.backups()
    await replica.stop()

    replica = try await start(machine, at: address, in: "old")
    let (after, count) = (try await replica.backups(), try await replica.propose(true))
    #expect(
      after.schedule == before.schedule && after.success == before.success && count == 2,
      "the schedule survives, and never reaches the machine")
    try await replica.saveSnapshot(to: "\(folder)/saved")
    await replica.stop()
    #expect(try SavedSnapshot(file: "\(folder)/saved").label?.version == 2)

    for (file, count) in [(before.success?.name ?? "", 1), ("saved", 2)] {
      try await Replica.restore(machine, from: "\(folder)/\(file)", into: "\(folder)/\(count)", at: address)
      replica = try await start(machine, at: address, in: "\(count)")
      let (backups, found) = (try await replica.backups(), try await replica.read(()))
      #expect(found == count && backups.isPaused && backups.schedule == schedule)
      await replica.stop()
    }

    // `raftnode snapshot restore` lacks the machine's code. The second start must not go back to the snapshot.
    _ = try SavedSnapshot(file: "\(folder)/saved").restore(
      SnapshotPassthroughMachine(), into: "\(folder)/blind", as: NodeIdentity(bootstrapAt: address))
    for count in 3...4 {
      replica = try await start(machine, at: address, in: "blind")
      let (backups, found) = (try await replica.backups(), try await replica.propose(true))
      #expect(found == count && backups.isPaused)
      await replica.stop()
    }
  }

  @Test("a machine that starts from snapshots is backed up and restored")
  func snapshots() async throws { try await backUpAndRestore(Tally<Void>(), at: reservedAddress()) }

  @Test("a machine that stores its state is backed up and restored")
  func stored() async throws { try await backUpAndRestore(Tally<MachineState>(), at: reservedAddress()) }

  @Test("a machine that stores its state replays the stored log")
  func replay() async throws {
    let (machine, address) = (Tally<MachineState>(), try reservedAddress())
    var (replica, schedule) = (try await start(machine, at: address, in: "old"), self.schedule)
    schedule.logSeconds = 1
    try await replica.scheduleBackups(schedule)
    while try await replica.backups().storedSpan?.from ?? 0 == 0 {
      try await Task.sleep(for: .milliseconds(20))
    }
    _ = try await replica.propose(true)
    let end = await replica.status().commitIndex.rawValue
    // This makes a segment due, also if the entry at the end is only a report.
    _ = try await replica.propose(true)
    while try await replica.backups().storedSpan?.stored ?? 0 < end {
      try await Task.sleep(for: .milliseconds(20))
    }
    await replica.stop()
    try await Replica.restore(machine, from: schedule.place, to: .latest, into: "\(folder)/new", at: address)
    replica = try await start(machine, at: address, in: "new")
    #expect(try await replica.read(()) >= 1, "the backup alone has no command")
    await replica.stop()
  }

  @Test("the chunks of a held snapshot can be restored")
  func heldSnapshot() async throws {
    let (machine, address) = (Tally<Void>(), try reservedAddress())
    let replica = try await start(machine, at: address)
    #expect((try? BackupTable.change(in: ByteReader(BackupChange.now.encoded()), at: 6)) == nil)
    _ = try await replica.propose(true)
    let chunk: Bytes? = try await withCheckedThrowingContinuation { done in
      replica.loop.async {
        replica.holdSnapshot {
          replica.readSnapshot((try? $0.get().id) ?? 0, from: 0) { done.resume(with: $0) }
        }
      }
    }
    await replica.stop()
    func restore(droppingLast count: Int) async throws {
      try Data((chunk ?? []).dropLast(count)).write(to: URL(filePath: "\(folder)/chunks"))
      try await Replica.restore(machine, from: "\(folder)/chunks", into: "\(folder)/new", at: address)
    }
    await #expect(throws: StoreError.self) { try await restore(droppingLast: 1) }
    try await restore(droppingLast: 0)
    let restored = try await start(machine, at: address, in: "new")
    #expect(try await restored.read(()) == 1)
    await restored.stop()
  }

  @Test("each request needs its rights, and a wrong one gets its reason")
  func requests() async throws {
    let replica = try await start(Tally<Void>(), at: reservedAddress())
    let cases: [(fields: String, needs: OperatorPermissions, reply: String)] = [
      (#""status""#, .watching, #""role":"leader""#), (#""backup""#, .watching, #""to":null"#),
      (#""backup","action":"now""#, .managing, "there is no schedule"),
      (#""snapshot""#, .managing, #""bytes":"#),
      (#""verify""#, .managing, #""index":"#),
      (#""verify","action":"list","index":1"#, .managing, "not_supported"),
      (#""repair""#, .managing, "bad_verify"), (#""transfer","addr":"a:1""#, .managing, "not_a_member"),
      (#""member""#, .managing, "bad_action"), (#""get""#, .managing, "unknown_type"),
    ]
    for (fields, needs, expected) in cases {
      var parser = JSONParser()
      _ = try parser.parse(Bytes(#"{"type":\#(fields)}"#.utf8))
      let request = try OperatorRequest(parser.takeDocument())
      for userPermissions in [OperatorPermissions.probing, .watching, .managing] {
        let line: Bytes = await withCheckedContinuation { done in
          replica.loop.async {
            do throws(RequestRefusal) {
              try request.carryOut(on: replica, with: userPermissions, from: "client:1") {
                done.resume(returning: $0)
              }
            } catch {
              done.resume(returning: error.line)
            }
          }
        }
        let reply = String(decoding: line, as: UTF8.self)
        #expect(reply.contains(userPermissions < needs ? "forbidden" : expected), "\(fields)")
      }
    }
    await replica.stop()
  }
}
