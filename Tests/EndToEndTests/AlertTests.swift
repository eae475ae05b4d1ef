import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite(
    "Prometheus with the manual's alerts", .tags(.heavy),
    .enabled(
      if: Interpreter.isInstalled("prometheus") && Interpreter.isInstalled("promtool"),
      "there is no prometheus"))
  struct AlertTests {
    private static let alerts = BuiltProduct.packageDirectory.appending(path: "Docs/operating/alerts.yml")

    private struct Prometheus {
      let port: Port
      let process: ChildProcess

      /// Scrapes nodes once a second, with alerts that fire after one second. A backup counts as old after a
      /// fifth of its interval, which is at least a minute.
      init(of nodes: [NodeProcess], in folder: String) throws {
        port = try Port()
        let rules = try String(contentsOf: alerts, encoding: .utf8)
          .replacing(/for: \w+/, with: "for: 1s").replacing("> 100000", with: "> 100")
          .replacing("> 2 * max", with: "> 0.2 * max")
        try rules.write(toFile: "\(folder)/alerts.yml", atomically: true, encoding: .utf8)
        let targets = nodes.map { "'\($0.address)'" }.joined(separator: ", ")
        try """
        global: {scrape_interval: 1s, scrape_timeout: 1s, evaluation_interval: 1s}
        rule_files: [alerts.yml]
        scrape_configs:
          - job_name: raftnode
            static_configs: [{targets: [\(targets)]}]

        """.write(toFile: "\(folder)/prometheus.yml", atomically: true, encoding: .utf8)
        process = try ChildProcess(
          "prometheus",
          [
            "--config.file=\(folder)/prometheus.yml", "--storage.tsdb.path=\(folder)/data",
            "--web.listen-address=\(port.address)",
          ])
      }

      func awaitText(_ text: String, at path: String) throws {
        try eventually("\(path) has \(text); prometheus logged:\n\(process.errors.suffix(2_000))", within: 60)
        {
          do { return try HTTPAnswer(of: path, at: port.number).body.contains(text) } catch {
            guard process.end == nil else { throw error }
            return false
          }
        }
      }

      func awaitAlert(_ name: String, isFiring: Bool = true) throws {
        let query = "ALERTS%7Balertname%3D%22\(name)%22,alertstate%3D%22firing%22%7D"
        try awaitText(
          isFiring ? #""alertname":"\#(name)""# : #""result":[]"#, at: "/api/v1/query?query=\(query)")
      }
    }

    @Test("scrapes three nodes; a lagging member and a missing leader trigger alerts")
    func alerts() async throws {
      try await withCluster(of: 3) { cluster in
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        let leader = try cluster.awaitLeader().node
        let prometheus = try Prometheus(of: cluster.nodes, in: folder.path)
        try prometheus.awaitText(#""3"]"#, at: "/api/v1/query?query=sum(up)")
        let others = cluster.others(than: leader)
        others[0].send(SIGSTOP)
        for number in 0..<200 { try leader.insist(on: #"{"type":"put","key":"a","value":\#(number)}"#) }
        try prometheus.awaitAlert("RaftnodeMemberBehind")
        others[0].send(SIGKILL)
        others[1].send(SIGKILL)
        try prometheus.awaitAlert("RaftnodeNoLeader")
      }
    }

    @Test("an outdated backup triggers an alert until a new one succeeds")
    func oldBackup() async throws {
      try await withCluster(of: 3) { cluster in
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        let ip = ["--ip", cluster.nodes[0].address]
        let schedule = ["backup", "schedule", "file://\(folder.path)", "--every", "1m"]
        #expect(try operate(schedule + ip).end == .exited(0))
        _ = try eventually("the first backup is complete") { try BackupFacts(of: cluster.nodes[0]).lastName }
        let prometheus = try Prometheus(of: cluster.nodes, in: folder.path)
        try prometheus.awaitAlert("RaftnodeBackupOld")
        #expect(try operate(["backup", "now"] + ip).end == .exited(0))
        try prometheus.awaitAlert("RaftnodeBackupOld", isFiring: false)
      }
    }

    @Test(
      "recorded series trigger the right alerts, for each cluster of a job",
      arguments: ["alert-cases.yml", "alert-cluster-cases.yml"])
    func cases(file: String) throws {
      let cases = BuiltProduct.packageDirectory.appending(
        path: "Tests/EndToEndTests/Programs/\(file)")
      let tool = try ChildProcess("promtool", ["test", "rules", cases.path])
      #expect(try tool.awaitEnd(within: 60) == .exited(0), "\(tool.output)\(tool.errors)")
    }

    @Test("promtool accepts the metrics and the alerts")
    func tools() async throws {
      try await withCluster(of: 3, store: .database) { cluster in
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        let leader = try cluster.awaitLeader().node
        try leader.insist(on: #"{"type":"put","key":"a","value":1}"#)
        let metrics = try HTTPAnswer(of: "/metrics", at: leader.port.number).body
        try metrics.write(toFile: "\(folder.path)/metrics", atomically: true, encoding: .utf8)
        for command in [
          "promtool check metrics <\(folder.path)/metrics", "promtool check rules \(Self.alerts.path)",
        ] {
          let tool = try ChildProcess("sh", ["-c", command])
          #expect(try tool.awaitEnd() == .exited(0), "\(command): \(tool.output)\(tool.errors)")
        }
      }
    }
  }
}
