import RaftCore
import RaftReplica
import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplicaSupport

@Suite("A long read whose frozen view fails", .realTime)
struct FailedViewTests {
  private static let damagedKey = Bytes("damaged".utf8)

  /// A view that can't read one key.
  private struct DamagedView: OrderedView {
    let sound: any OrderedView

    func get(_ key: Bytes) throws(StoreError) -> Bytes? {
      guard !key.reversed().starts(with: damagedKey.reversed()) else { throw .corrupt("a block is damaged") }
      return try sound.get(key)
    }

    func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) throws(StoreError) {
      try sound.scan(from: lower, to: upper, visit)
    }
  }

  /// A device on which only views fail, so that nothing but the long read can notice the damage.
  private final class Device: StateDevice {
    private let sound = MemoryDevice()

    func get(_ key: Bytes) -> Bytes? { sound.get(key) }
    func apply(_ batch: WriteBatch) { sound.apply(batch) }
    func scan(from lower: Bytes, to upper: Bytes?, _ visit: (Bytes, Bytes) -> Bool) {
      sound.scan(from: lower, to: upper, visit)
    }
    func flush() {}
    func view() -> any OrderedView { DamagedView(sound: sound.view()) }
  }

  private struct Home: StateHome {
    func open(_ generation: UInt64) -> any StateDevice { Device() }
    func removeAll(but generation: UInt64) {}
  }

  /// A machine without data, which tells whether a key exists. All of its reads are long.
  private struct Lookup: StoredStateMachine, MachineWithHooks {
    var view: MachineStateView?

    static var hooks: MachineHooks<Self> { MachineHooks(makeFastPaths: { Shortcuts() }) }

    func apply(_ command: Int, at context: ApplyContext) -> Int { command }
    func read(_ key: Bytes) -> Bool { view?.get(key) != nil }
    func keep(in state: MachineState) {}
    func frozen(in view: MachineStateView) -> Self { Lookup(view: view) }
    func snapshot(into writer: inout SnapshotWriter) {}
    func restore(from reader: inout SnapshotReader) {}
  }

  private final class Shortcuts: MachineFastPaths {
    var isAvailable = false

    func summarize(_ machine: borrowing Lookup) {}
    func summarizeRarely(_ machine: borrowing Lookup) {}
    func recall(_ query: Bytes) -> Bool? { nil }
    func readBriefly(
      _ machine: inout Lookup, _ query: Bytes, at moment: ReadContext,
      into result: inout Result<Bool, ReplicaError>
    ) -> BoundedReadResult { .tooLong }
    func detach(
      _ machine: Lookup, for query: Lookup.Query, in view: MachineStateView?, as long: BackgroundQueryHandle
    )
      -> Lookup
    {
      Lookup(view: view)
    }
  }

  @Test("it stops the replica, and doesn't answer that the key is missing")
  func damage() async throws {
    let store = ReplicaStore.custom(.durable) {
      DurableStore(consensus: MemoryBackend(), data: MemoryBackend(), states: Home())
    }
    let replica = try await Replica.start(Lookup(), at: reservedAddress(), store: store)
    let events = replica.events()
    try await replica.ready()
    #expect(try await replica.read(Bytes("absent".utf8)) == false)
    await #expect(throws: ReplicaError.notExecuted(.stopping)) { try await replica.read(Self.damagedKey) }
    await replica.stop()
    var failures: [String] = []
    for await case .storeFailed(let reason) in events { failures.append(reason) }
    #expect(failures == ["a block is damaged"])
  }
}
