import Foundation
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport

@Suite("An embedded cluster with a key", .realTime, .timeLimit(.minutes(3)))
struct ClusterKeyTests {
  private func certificate(of replica: CodableReplica<Ledger>) -> Certificate? {
    replica.loop.run { replica.host.transport.certificate }
  }

  @Test("switches to an unrelated key, which a new member then needs", .tags(.slow))
  func unrelatedKey() async throws {
    let securities = try (0..<2).map { _ in TransportSecurity(try ClusterKey().context(hosts: ["127.0.0.1"]))
    }
    var replicas = try await startCluster(of: 2) {
      try await Replica.start(
        Ledger(), at: $0, peers: $1, store: .memory(), options: .steady, security: securities[0])
    }
    for replica in replicas { replica.protect(by: securities[1]) }
    for replica in replicas {
      try #require(certificate(of: replica)?.issuer == securities[1].context.certificate?.issuer)
    }
    let address = try reservedAddress()
    for replica in replicas { replica.permitJoiningIfLeader(at: [address]) }
    replicas.append(
      try await Replica.start(
        Ledger(), at: address, peers: replicas.map(\.address), store: .memory(), options: .steady,
        security: securities[1]))
    try await replicas[2].ready()
    #expect(try await replicas[2].propose(.add("a")) == 1)
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
  }

  #if os(Linux)
  /// OpenSSL reads the system's clock, so this test runs itself again in a process whose calendar it can move.
  @Test("survives a year with restarts", .long)
  func yearOfRestarts() async throws {
    if let calendar = ProcessInfo.processInfo.environment["CALENDAR"] { return try await live(by: calendar) }
    let folder = try TemporaryDirectory()
    defer { folder.remove() }
    let (library, calendar) = (folder.path + "/calendar.so", URL(filePath: folder.path + "/calendar"))
    let source = URL(filePath: #filePath).appending(path: "../../Scenarios/moved_calendar.c").standardized
    try Data(count: 8).write(to: calendar)
    try run(["cc", "-shared", "-fPIC", source.path, "-o", library])
    try run([
      "LD_PRELOAD=\(library)", "CALENDAR=\(calendar.path)", CommandLine.arguments[0], "--testing-library",
      "swift-testing", "--filter", "yearOfRestarts",
    ])
    #expect(try Data(contentsOf: calendar).withUnsafeBytes { $0.loadUnaligned(as: Int.self) } > 365 * 86_400)
  }

  private func run(_ words: [String]) throws {
    let (process, pipe) = (Process(), Pipe())
    (process.executableURL, process.arguments) = (URL(filePath: "/usr/bin/env"), words)
    (process.standardOutput, process.standardError) = (pipe, pipe)
    try process.run()
    let output = String(decoding: pipe.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    process.waitUntilExit()
    try #require(process.terminationStatus == 0, "\(output)")
  }

  private func live(by calendar: String) async throws {
    // Like a program written for version 0.5, it makes one context, and never thinks of it again.
    let security = TransportSecurity(try ClusterKey().context(hosts: ["127.0.0.1"]))
    func start(at address: String, among peers: [String]) async throws -> CodableReplica<Ledger> {
      try await Replica.start(
        Ledger(), at: address, peers: peers, store: .folder("\(calendar)-\(address)"), options: .steady,
        security: security)
    }
    var replicas = try await startCluster(of: 3, start)
    let (addresses, beginning) = (replicas.map(\.address), time(nil))
    // Each step is longer than a certificate lasts.
    for (step, day) in [31, 62, 93, 180, 270, 366].enumerated() {
      let restarted = day == 180 ? [0, 1, 2] : [step % 3]
      for place in restarted { await replicas[place].stop(timeout: .milliseconds(100)) }
      let file = try FileHandle(forWritingTo: URL(filePath: calendar))
      try withUnsafeBytes(of: day * 86_400) { try file.write(contentsOf: Data($0)) }
      try #require(time(nil) >= beginning + day * 86_400)
      for place in restarted { replicas[place] = try await start(at: addresses[place], among: addresses) }
      for replica in replicas { try await replica.ready(timeout: .seconds(30)) }
      #expect(try await replicas[restarted[0]].propose(.add("\(day)"), timeout: .seconds(30)) == step + 1)
      for replica in replicas {
        #expect(try await replica.read(timeout: .seconds(30)) { $0.words.count } == step + 1)
      }
    }
    for replica in replicas { await replica.stop(timeout: .milliseconds(100)) }
  }
  #endif
}
