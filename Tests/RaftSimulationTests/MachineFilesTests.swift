import Foundation
import RaftCore
import RaftServer
import RaftStore
import RaftTestSupport
import Synchronization
import Testing

@Suite("The files of a durable machine", .realTime, .serialized, .timeLimit(.minutes(2)))
final class MachineFilesTests {
  private typealias Counter = Replica<DurableMachine<FileCounter>>

  private let folder: TemporaryDirectory
  private let address: String

  init() throws { (folder, address) = (try TemporaryDirectory(), try reservedAddress()) }

  deinit { folder.remove() }

  private func path(_ name: String) -> String { "\(folder.path)/\(name)" }

  /// Starts a sole replica, adds 1, saves a snapshot if asked, and stops. Returns the sum.
  @discardableResult
  private func add(
    in name: String, saving snapshot: String? = nil,
    filesIn place: @escaping @Sendable (String) throws -> String = { $0 }
  ) async throws -> Int {
    let replica = try await Replica.start(
      DurableMachine { try FileCounter(in: place($0)) }, at: address, store: .folder(path(name)))
    try await replica.ready()
    let sum = try await replica.propose(1)
    if let snapshot { try await replica.saveSnapshot(to: path(snapshot)) }
    await replica.stop()
    return sum
  }

  private func refusal(_ body: () async throws -> Void) async -> String {
    await #expect(throws: StoreError.self) { try await body() }.map { "\($0)" } ?? ""
  }

  private func change(in name: String, _ body: (FileCounter) throws -> Void) throws {
    let counter = try FileCounter(in: path(name))
    try body(counter)
    try counter.commit()
  }

  @Test("a fixed path is refused at the first start, and one that follows from the folder is accepted")
  func fixedPath() async throws {
    let fixed = folder.path
    #expect(
      await refusal { try await add(in: "a") { _ in fixed } }.contains("finds the same data in a new one"))
    for sum in 1...2 {
      let found = try await add(in: "b") {
        try FileManager.default.createDirectory(atPath: fixed + $0, withIntermediateDirectories: true)
        return fixed + $0
      }
      #expect(found == sum)
    }
  }

  @Test("a fixed path is never open twice, so a lock on it can't hold up the refusal")
  func lockedPath() async throws {
    struct Lock { weak var holder: FileCounter? }
    let lock = Mutex(Lock())
    let machine = DurableMachine<FileCounter> { [fixed = folder.path] _ in
      guard lock.withLock({ $0.holder == nil }) else { throw FileCounter.Bug() }
      let counter = try FileCounter(in: fixed)
      lock.withLock { $0.holder = counter }
      return counter
    }
    let reason = await refusal {
      _ = try await Replica.start(machine, at: address, store: .folder(path("a")))
    }
    #expect(reason.contains("finds the same data in a new one"), "\(reason)")
  }

  @Test("an unreadable list of clusters is refused, and stays")
  func unreadableClusters() async throws {
    try await add(in: "a")
    let (files, list) = (FileManager.default, path("a/CLUSTERS"))
    try files.removeItem(atPath: list)
    // Not even root can read a link to itself.
    try files.createSymbolicLink(atPath: list, withDestinationPath: list)
    let reason = await refusal { try await add(in: "a") }
    #expect(reason.contains("CLUSTERS cannot be read"), "\(reason)")
    #expect(try files.destinationOfSymbolicLink(atPath: list) == list)
  }

  @Test("a machine that has only some of its files in the folder gets no snapshot on top of its data")
  func partlyFixedPath() async throws {
    try await add(in: "a", saving: "saved")
    try change(in: "a/machine-1") { try $0.setRecord(nil, for: [0xFF] + "cluster".utf8) }
    let machine = DurableMachine { [fixed = path("a/machine-1")] in
      try Data().write(to: URL(filePath: $0 + "/lock"))
      return try FileCounter(in: fixed)
    }
    let reason = await refusal {
      try await Counter.restore(machine, from: path("saved"), into: path("b"), at: address)
    }
    #expect(reason.contains("finds data in the new directory"))
  }

  @Test("the file of another cluster is refused, but not one of version 0.5 or from before a recovery")
  func otherCluster() async throws {
    for name in ["a", "b"] { try await add(in: name) }
    try Data(contentsOf: URL(filePath: path("a/machine-1/sum"))).write(
      to: URL(filePath: path("b/machine-1/sum")))
    #expect(await refusal { try await add(in: "b") }.contains("b/machine-1 belong to another cluster"))

    try change(in: "a/machine-1") { try $0.setRecord(nil, for: [0xFF] + "cluster".utf8) }
    try FileManager.default.removeItem(atPath: path("a/CLUSTERS"))
    #expect(try await add(in: "a") == 2)
    for _ in 0..<2 { _ = try ForcedQuorumRecovery.form(at: path("a"), NodeIdentity(bootstrapAt: address)) }
    for sum in 3...4 { #expect(try await add(in: "a") == sum) }
  }

  @Test("a deleted file is rebuilt from a whole log; otherwise, the refusal names its folder and the remedy")
  func deletedFile() async throws {
    try await add(in: "a")
    try FileManager.default.removeItem(atPath: path("a/machine-1/sum"))
    #expect(try await add(in: "a", saving: "saved") == 2)
    try await Counter.restore(
      DurableMachine { try FileCounter(in: $0) }, from: path("saved"), into: path("b"), at: address)
    try FileManager.default.removeItem(atPath: path("b/machine-1/sum"))
    let reason = await refusal { try await add(in: "b") }
    #expect(
      reason.contains("b/machine-1 were deleted") && reason.contains("raftnode member replace"), "\(reason)")
  }

  @Test("by default, an outvoted replica serves nothing until it is repaired", arguments: [false, true])
  func checks(differs: Bool) async throws {
    var (replicas, options) = ([Counter](), ReplicaOptions())
    options.electionMilliseconds = steadyElectionMilliseconds
    let addresses = try reservedAddresses(3)
    for address in addresses {
      let machine = DurableMachine {
        let counter = try FileCounter(in: $0)
        if differs, address == addresses[2], $0.hasSuffix("machine-1") {
          _ = try counter.apply(5, at: ApplyContext(revision: 0, time: 0))
        }
        return counter
      }
      replicas.append(
        try await Replica.start(
          machine, at: address, peers: addresses, store: .folder(path(address)), options: options))
    }
    for replica in replicas { try await replica.ready() }
    _ = try await replicas[0].propose(1)
    try await #require(replicas.first { $0.isLeader }).checkStates()
    for replica in replicas {
      let notice = await replica.checkNotices.first { [.difference, .passed].contains($0.kind) }
      #expect(notice?.kind == (differs ? .difference : .passed))
      #expect(await (replica.status().checks?.difference != nil) == differs)
    }
    if differs {
      let notices = replicas[2].checkNotices
      _ = try #require(await notices.first { $0.kind == .outvoted })
      let error = await #expect(throws: ReplicaError.self) { try await replicas[2].propose(1) }
      #expect(error?.reason == .notReady)
      try await replicas[2].repairState(from: replicas[0].status().id)
      _ = await notices.first { $0.kind == .reinstated }
    }
    for (count, replica) in replicas.enumerated() { #expect(try await replica.propose(1) == count + 2) }
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
  }
}
