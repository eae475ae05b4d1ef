import RaftStore
import RaftTestCluster
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

@Suite("Tables in a state machine equal sorted arrays")
struct TableModelTests {
  /// One life of a machine, which ends with a stop or a power cut.
  private func live(in place: TablePlace, stored: inout Shelves.Model, _ random: inout RandomSource) throws {
    var (machine, model) = (try place.start(Shelves()), stored)
    var views: [(Shelves, Shelves.Model)] = [(machine.state, model)]
    var saving: (finish: () throws -> Void, model: Shelves.Model)?
    for _ in 0..<120 {
      let edit = Shelves.Edit(using: &random)
      try #require(machine.run(edit) == model.apply(edit))
      if random.next() % 20 == 0 { views.append((machine.state, model)) }
      guard random.next() % 8 == 0 else { continue }
      if let (finish, saved) = saving.take() {
        try finish()
        stored = saved
      } else {
        saving = (place.beginSave(&machine), model)
      }
    }
    for (view, model) in views + [(machine.state, model)] { try #require(Shelves.Model(view) == model) }
    let bytes = machine.snapshotBytes()
    for kind in [TablePlace.Kind.memory, .device] {
      let other = try TablePlace(kind)
      var copy = try other.start(Shelves())
      try copy.restore(from: bytes)
      try #require(Shelves.Model(copy.state) == model && copy.snapshotBytes() == bytes)
      try other.beginSave(&copy)()
      try #require(Shelves.Model(other.start(Shelves()).state) == model)
    }
    guard random.next() % 2 == 0, let state = machine.database?.state else { return }
    // A stop begins while a flush may still run.
    machine.prepareFlush()
    try saving?.finish()
    try state.flush(state.leftover())
    stored = model
    try #require(Shelves.Model(machine.state) == model)
  }

  @Test(
    "through rollbacks, views, snapshots, flushes and restarts", .tags(.slow),
    arguments: TablePlace.Kind.allCases,
    1...3 as ClosedRange<UInt64>)
  func machine(kind: TablePlace.Kind, seed: UInt64) throws {
    let place = try TablePlace(kind)
    var (stored, random) = (Shelves.Model(Shelves()), RandomSource(seed: seed))
    for _ in 0..<4 { try live(in: place, stored: &stored, &random) }
  }

  private static func edit(
    _ cluster: TestCluster<CodableReplica<Shelves>>, _ model: inout Shelves.Model,
    _ random: inout RandomSource
  ) async throws {
    let (edit, key) = (Shelves.Edit(using: &random), "\(model.edits)")
    var result: Result<String, Shelves.Undone>
    do {
      result = .success(try await cluster.withRetries { try await $0.propose(edit, idempotencyKey: key) })
    } catch let undone as Shelves.Undone {
      result = .failure(undone)
    }
    try #require(result == model.apply(edit))
  }

  @Test(
    "in a cluster with both stores, through power cuts, partitions and transfers of snapshots", .tags(.slow))
  func cluster() async throws {
    try await TestCluster.search(Shelves(), seeds: 1...6) { cluster in
      var (model, random) = (Shelves.Model(Shelves()), RandomSource(seed: cluster.seed))
      var views: [(Shelves, Shelves.Model)] = []
      for step in 0..<40 {
        try await Self.edit(cluster, &model, &random)
        try await cluster.advance(by: .milliseconds(100))
        if step % 8 == 0 { views.append((try await cluster.withRetries { try await $0.view() }, model)) }
      }
      try await cluster.settle()
      for index in cluster.indices { views.append((try await cluster[index].view(), model)) }
      for (view, model) in views { try #require(Shelves.Model(view) == model) }
    }
  }

  @Test("at a standby site that takes over")
  func sites() async throws {
    try await TestCluster.run(Shelves(), sites: TestSites(["east": 2, "west": 2])) { cluster in
      var (model, random) = (Shelves.Model(Shelves()), RandomSource(seed: 1))
      for step in 0..<20 {
        if step == 10 { try await cluster.switchSite(to: "west") }
        try await Self.edit(cluster, &model, &random)
      }
      for index in 2...3 { #expect(try await Shelves.Model(cluster[index].view()) == model) }
    }
  }

  @Test("a queue finds its first row without passing those that it has removed")
  func queue() throws {
    let place = try TablePlace(.device)
    var initial = Shelves()
    for key in 0..<100 { initial.shelf[key] = "job" }
    try place.store(initial)
    var queue = try place.start(Shelves()).state.shelf
    for key in 0..<50 {
      #expect(queue.first?.key == key)
      queue[key] = nil
    }
    #expect(queue.storage.rows.lowerBound == queue.rowKey(49))
    queue[-1] = "urgent"
    #expect(queue.keys(from: nil) == [-1, 50, 51, 52, 53])
  }

  @Test("changes that wait for a flush count as the state's memory")
  func memory() throws {
    let place = try TablePlace(.device)
    var (machine, random) = (try place.start(Shelves()), RandomSource(seed: 1))
    var edit = Shelves.Edit(using: &random)
    (edit.steps, edit.isUndone) = ([.init(kind: 3, key: 100, isInRoom: true)], false)
    _ = machine.run(edit)
    #expect(machine.database?.state.recentRecords == 41 && machine.database?.state.recentBytes ?? 0 > 41 * 80)
    try place.beginSave(&machine)()
    #expect(machine.database?.state.recentRecords == 0)
  }
}
