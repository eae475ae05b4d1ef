import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Scheduled backups", .enabled(if: ObjectStore.python != nil))
  struct BackupTests {
    private static let untestedSchedule =
      #"{"type":"backup","action":"schedule","to":"s3://default","every":3600,"copies":48,"lag":0}"#

    /// Starts a node from a backup and returns the values of `keys`.
    static func restore(_ source: String, keys: [String], environment: [String: String] = [:]) throws
      -> [String?]
    {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let port = try Port()
      let volume = "\(folder.path)/restored"
      let made = try operate(
        ["snapshot", "restore", source, "--volume", volume, "--ip", port.address], environment: environment)
      try #require(made.end == .exited(0), "\(made.errors)")
      #expect(try FileManager.default.contentsOfDirectory(atPath: folder.path) == ["restored"])
      let node = try NodeProcess(at: port, options: ["--store", "database", "--volume", volume])
      defer { [node].kill() }
      try node.awaitLeader()
      return try keys.map { try node.insist(on: Request.get($0)).value }
    }

    @Test(
      "go to object stores that verify signatures, and can start a new cluster", .tags(.heavy),
      arguments: ObjectStore.Kind.allCases)
    func schedule(_ kind: ObjectStore.Kind) async throws {
      let store = try ObjectStore(kind)
      try await withCluster(of: 3, environment: store.environment) { cluster in
        let node = cluster.nodes[0]
        let ip = ["--ip", node.address]
        try node.insist(on: Request.put("a", "1"))
        #expect(try operate(["backup", "now"] + ip).errors.contains("there is no schedule"))
        let place = kind == .moto ? "s3://default" : "s3://default/some/where"
        let test = try operate(["backup", "test", place] + ip)
        // pys3local has no multipart uploads, so it takes only small backups.
        let (end, verdict): (Int32, String) = kind == .moto ? (0, "work") : (1, "uploaded in parts")
        #expect(test.end == .exited(end) && test.output.ranges(of: verdict).count == 3, "\(test)")
        #expect(try store.objects().isEmpty)

        let schedule = try operate(["backup", "schedule", place, "--every", "1h", "--keep", "3"] + ip)
        #expect(schedule.end == .exited(0), "\(schedule.errors)")
        let first = try eventually("the first backup is complete") { try BackupFacts(of: node).lastName }
        for number in 2...5 {
          try cluster.nodes[number % 3].insist(on: Request.put("a", "\(number)"))
          let made = try operate(["backup", "now", "--ip", cluster.nodes[number % 3].address])
          #expect(made.end == .exited(0) && made.output.contains("is complete"), "\(made)")
        }
        // The last three stay, and so does the one that covers the time.
        let objects = try store.objects().filter { !$0.key.hasSuffix(".log") }
        let listed = try operate(["backup", "list", place], environment: store.environment)
        #expect(listed.output.split(separator: "\n").count == 4, "\(listed)")
        let oldest = try #require(listed.output.split(separator: "\n").first)
        #expect(try Self.restore(String(oldest), keys: ["a"], environment: store.environment) == ["1"])
        #expect(objects.count == 4 && objects.keys.contains { $0.hasSuffix(first) }, "\(objects)")
        let leader = try cluster.awaitLeader().node
        #expect(!leader.log.contains("backup c"), "a leader with followers makes no backups")
        for node in cluster.nodes { #expect(!node.log.contains(store.secret)) }
        try expectFigures(of: node)
        #expect(try Self.restore(place, keys: ["a"], environment: store.environment) == ["5"])

        #expect(try operate(["backup", "schedule", "off"] + ip).end == .exited(0))
        #expect(try operate(["backup"] + ip).output.hasPrefix("schedule   none"))
      }
    }

    /// Checks what the metrics, the status page and `raftnode status` report.
    private func expectFigures(of node: NodeProcess) throws {
      let client = try node.connect()
      try client.send("GET /metrics HTTP/1.1\r\nHost: x\r\n\r\nGET /health HTTP/1.0\r\n\r\n")
      let text = String(decoding: try client.receiveToEnd(), as: UTF8.self)
      #expect(text.contains("\nraftnode_backup_failures_total 0\n"))
      #expect(text.contains("\nraftnode_backup_interval_seconds 3600\n"))
      let time = try #require(text.firstMatch(of: /\nraftnode_backup_last_success_timestamp_seconds (\d+)\n/))
      #expect(abs((Double(time.output.1) ?? 0) - Date().timeIntervalSince1970) < 600)
      #expect(text.contains(#""backup":{"to":"s3://default"#))
      let status = try operate(["status", "--ip", node.address])
      #expect(status.end == .exited(0) && status.output.contains("- The last good backup is "), "\(status)")
    }

    @Test(
      "survive a broken connection, a busy server, errors disguised as success, and lost responses",
      .tags(.heavy)
    )
    func faults() async throws {
      let store = try ObjectStore(
        .moto, faults: ["cut:PUT", "503:PUT", "error:PUT", "lose:PUT", "503:HEAD", "error:list-type"])
      try await withCluster(of: 1, environment: store.environment) { cluster in
        let node = cluster.nodes[0]
        try node.insist(on: Request.put("a", "1"))
        // The command would use up the faults with its test of the destination.
        try node.insist(on: Self.untestedSchedule)
        let name = try eventually("the backup is complete") { try BackupFacts(of: node).lastName }
        #expect(try store.objects().keys.sorted() == [name])
        #expect(try BackupFacts(of: node).failures == 0)
        #expect(store.requests.filter { $0.hasPrefix("PUT") }.count == 5)
      }
    }

    @Test("report the cause of a failure, and its fix")
    func failures() async throws {
      let store = try ObjectStore(.moto)
      let wrong = store.environment.merging(["AWS_SECRET_ACCESS_KEY": "wrong"]) { $1 }
      try await withCluster(of: 1, environment: wrong) { cluster in
        let ip = ["--ip", cluster.nodes[0].address]
        let test = try operate(["backup", "test", "s3://default"] + ip)
        #expect(test.end == .exited(1) && test.output.contains("403"), "\(test)")
        let schedule = try operate(["backup", "schedule", "s3://default"] + ip)
        #expect(schedule.end == .exited(64) && schedule.errors.contains("403"), "\(schedule)")
        #expect(try operate(["backup"] + ip).output.hasPrefix("schedule   none"))
        try cluster.nodes[0].insist(on: Self.untestedSchedule)
        _ = try eventually("the failure is known") { try BackupFacts(of: cluster.nodes[0]).failure }
        let status = try operate(["status"] + ip)
        #expect(
          status.end == .exited(1) && status.output.contains("! The last backup to s3://default failed"))
        let missing = try operate(["backup", "schedule", "file:///no/such/folder"] + ip)
        #expect(missing.end == .exited(64) && missing.errors.contains("The directory has to exist"))
        #expect(try operate(["backup"] + ip).output.contains("s3://default"))
      }
      let arguments: [([String], String)] = [
        (["schedule", "http://x"], "'http://x' is not a backup destination"),
        (["schedule", "s3://x", "--every", "5s"], "--every is '5s'; it must be 1m to 366d"),
        (["schedule", "s3://x", "--keep", "1"], "--keep is '1'; it must be 3 to 10000"),
      ]
      for (words, message) in arguments {
        let refused = try operate(["backup"] + words)
        #expect(refused.end == .exited(64) && refused.errors.contains(message), "\(refused)")
      }
    }
  }

  @Suite("Backups to a folder")
  struct DirectoryBackupTests {
    @Test("are files that can start a new cluster")
    func folder() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      try await withCluster(of: 3) { cluster in
        let ip = ["--ip", cluster.nodes[1].address]
        try cluster.nodes[0].insist(on: Request.put("a", "1"))
        #expect(try operate(["backup", "schedule", "file://\(folder.path)"] + ip).end == .exited(0))
        let name = try eventually("the backup is complete") { try BackupFacts(of: cluster.nodes[1]).lastName }
        #expect(try operate(["snapshot", "inspect", "\(folder.path)/\(name)"]).end == .exited(0))
        #expect(try BackupTests.restore("file://\(folder.path)", keys: ["a"]) == ["1"])
      }
    }
  }
}
