import Foundation
import RaftTransport
import Synchronization
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite(
    "The console in a browser", .tags(.heavy),
    .enabled(if: Interpreter.isInstalled("chromium"), "there is no chromium"))
  struct StatusPageTests {
    /// The HTML document at an address, after it has refreshed a few times.
    private func browse(_ address: String, _ options: [String] = []) throws -> String {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let browser = try ChildProcess(
        "chromium",
        [
          "--headless", "--no-sandbox", "--disable-gpu", "--disable-dev-shm-usage",
          "--disable-background-networking",
          "--user-data-dir=\(folder.path)", "--virtual-time-budget=5000", "--dump-dom",
        ] + options + [address])
      #expect(try browser.awaitEnd(within: 60) == .exited(0), "\(browser.errors)")
      return browser.output
    }

    /// The text of the console.
    private func text(of document: String) throws -> String {
      let body = try #require(document.firstRange(of: "<main>"), "\(document)")
      let text = document[body.upperBound...].prefix { $0 != "\u{0}" }
      let end = text.firstRange(of: "</main>")?.lowerBound ?? text.endIndex
      return String(text[..<end]).replacing(/<[^>]*>/, with: "|").replacing(/\s*\|[|\s]*/, with: "|")
    }

    private func page(of node: NodeProcess) throws -> String {
      try text(of: browse("http://\(node.address)/"))
    }

    @Test(
      "opens over HTTPS with a user's name and password if the cluster has a key",
      .enabled(if: Interpreter.isInstalled("openssl"), "there is no openssl"))
    func encrypted() async throws {
      let folder = try TemporaryDirectory()
      defer { folder.remove() }
      let file = folder.path + "/cluster.key"
      try Data(try ClusterKey().text).write(to: URL(filePath: file))
      try await withCluster(of: 1, ["--key", file, "--plain-clients", "local"]) { cluster in
        let node = cluster.nodes[0]
        func run(_ line: String) throws -> String {
          let shell = try ChildProcess("sh", ["-c", line])
          #expect(try shell.awaitEnd() == .exited(0), "\(shell.errors)")
          return shell.output.trimmingCharacters(in: .whitespacesAndNewlines)
        }
        let add = "\(try BuiltProduct.path("raftnode")) user add viewer --role monitor"
        _ = try run("echo secret | \(add) --ip \(node.address) --key \(file)")
        // A person would install the authority's certificate in the browser. Here, the browser gets the
        // fingerprint of the node's certificate.
        let fingerprint = try run(
          """
          openssl s_client -connect \(node.address) </dev/null | openssl x509 -pubkey -noout \
            | openssl pkey -pubin -outform der | openssl dgst -sha256 -binary | base64
          """)
        let trust = ["--ignore-certificate-errors-spki-list=\(fingerprint)"]
        let text = try text(of: browse("https://viewer:secret@\(node.address)/", trust))
        #expect(text.contains("|The cluster is healthy.|"), "\(text)")
        #expect(text.contains("|\(node.address)|leader|0|"), "\(text)")
        #expect(try !browse("https://viewer:wrong@\(node.address)/", trust).contains("<main>"))
        #expect(try !browse("https://viewer:secret@\(node.address)/").contains("<main>"))
      }
    }

    /// Writes and reads until it's released.
    private final class Load: Sendable {
      private let isOver = Mutex(false)

      init(on node: NodeProcess) {
        Thread.detachNewThread { [self] in
          while !isOver.withLock({ $0 }) {
            _ = try? node.ask(#"{"type":"put","key":"a","value":1}"#)
            _ = try? node.ask(#"{"type":"get","key":"a"}"#)
          }
        }
      }

      func end() { isOver.withLock { $0 = true } }
    }

    @Test("a follower shows the leader, the lag of each member, and the activity of all clients")
    func follower() async throws {
      try await withCluster(of: 3) { cluster in
        let leader = try cluster.awaitLeader().node
        let follower = cluster.others(than: leader)[0]
        let load = Load(on: leader)
        defer { load.end() }
        let text = try eventually("the page shows the leader's clients", within: 120) {
          let text = try page(of: follower)
          return text.firstMatch(of: /Writes\/s\|[1-9]/) == nil ? nil : text
        }
        #expect(text.contains("As seen by \(follower.address)"), "\(text)")
        #expect(text.contains("|Leader|\(leader.address)|"), "\(text)")
        #expect(text.contains("|\(leader.address)|leader|0|"), "\(text)")
        for other in cluster.others(than: leader) {
          let row = try Regex("\\|\(other.address)\\|follower\\|[0-9]")
          #expect(text.firstMatch(of: row) != nil, "\(text)")
        }
      }
    }

    @Test("failing backups turn the banner red")
    func failingBackups() async throws {
      try await withNode { node in
        try node.insist(
          on: #"{"type":"backup","action":"schedule","to":"file:///dev/null/x","every":60,"copies":3}"#)
        _ = try eventually("the backup has failed") { try BackupFacts(of: node).failure }
        let document = try browse("http://\(node.address)/")
        #expect(document.contains(#"<p id="state" role="status" class="bad">"#), "\(document.suffix(300))")
        #expect(try text(of: document).contains("The last backup failed at \(node.address)"))
        #expect(
          try text(of: document).contains("|The cluster cannot lose a node now: there is only one voter."))
      }
    }

    @Test("every other member shows a missing member as such")
    func memberGone() async throws {
      try await withCluster(of: 3) { cluster in
        let leader = try cluster.awaitLeader().node
        let others = cluster.others(than: leader)
        try others[0].end(by: SIGKILL)
        for node in [leader, others[1]] {
          _ = try eventually("\(node.address) misses \(others[0].address)", within: 120) {
            try page(of: node).contains("|\(others[0].address)|not reachable|") ? () : nil
          }
        }
      }
    }
  }
}
