import RaftStore
import RaftTestSupport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftServer

@Suite("Replicas with tables on real disks", .realTime, .timeLimit(.minutes(1)))
struct TableClusterTests {
  private func edit(_ replica: CodableReplica<Shelves>, _ model: inout Shelves.Model) async throws {
    var random = RandomSource(seed: UInt64(model.edits))
    for _ in 0..<30 {
      let edit = Shelves.Edit(using: &random)
      do {
        #expect(try await .success(replica.propose(edit)) == model.apply(edit))
      } catch let undone as Shelves.Undone {
        #expect(model.apply(edit) == .failure(undone))
      }
    }
  }

  @Test("a directory goes from one store to the other, and so does a backup")
  func stores() async throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    var (model, path) = (Shelves.Model(Shelves()), "\(folder.path)/first")
    for (life, isOnDisk) in [true, true, false, true, true, false, false].enumerated() {
      let replica = try await Replica.start(
        Shelves(), at: "127.0.0.1:0", store: isOnDisk ? .database(path) : .folder(path))
      try await replica.ready()
      #expect(try await Shelves.Model(replica.view()) == model)
      #expect(VolumeSurvey(at: path)?.hasDatabase == isOnDisk)
      try await edit(replica, &model)
      if life == 3 || life == 5 {
        path = "\(folder.path)/restored-\(life)"
        try await replica.saveSnapshot(to: "\(path).snapshot")
        try await Replica.restore(Shelves(), from: "\(path).snapshot", into: path, at: replica.address)
        #expect(VolumeSurvey(at: path)?.hasDatabase == true, "the rows go straight to the disk")
      }
      await replica.stop()
    }
  }

  @Test("members with different stores pass a check, and their views outlast them")
  func mixed() async throws {
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let replicas = try await startCluster(of: 3) { address, peers in
      let path = "\(folder.path)/\(address)"
      let store: ReplicaStore = address == peers.max() ? .folder(path) : .database(path)
      return try await Replica.start(Shelves(), at: address, peers: peers, store: store, options: .steady)
    }
    var model = Shelves.Model(Shelves())
    try await edit(replicas[0], &model)
    let leader = try #require(replicas.first { $0.isLeader })
    try await leader.checkStates()
    #expect(await leader.checkNotices.first { [.passed, .difference].contains($0.kind) }?.kind == .passed)
    var views: [Shelves] = []
    for replica in replicas { views.append(try await replica.view()) }
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
    for view in views { #expect(Shelves.Model(view) == model) }
  }
}
