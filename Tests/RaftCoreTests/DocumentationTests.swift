import Foundation
import RaftCore
import Testing

@Suite("The documentation of RaftCore")
struct DocumentationTests {
  private static let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent()
  static let catalogue = root.appending(path: "Sources/RaftCore/RaftCore.docc")
  static let articles =
    ((try? FileManager.default.contentsOfDirectory(atPath: catalogue.path)) ?? []).filter {
      $0.hasSuffix(".md")
    }.sorted()

  /// The compiled examples, by name.
  private static func examples() throws -> [String: String] {
    var found: [String: String] = [:]
    var open: (name: String, lines: [Substring])?
    let driver = try FileManager.default.contentsOfDirectory(
      at: root.appending(path: "Examples/DurableDriver"), includingPropertiesForKeys: nil)
    let files = driver + [root.appending(path: "Tests/RaftCoreTests/DocumentationExamples.swift")]
    let text = try files.map { try String(contentsOf: $0, encoding: .utf8) }.joined()
    for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
      let trimmed = line.drop { $0 == " " }
      if let match = trimmed.wholeMatch(of: /\/\/ example: (\S+)/) {
        open = (String(match.output.1), [])
      } else if trimmed == "// end", let example = open {
        #expect(found[example.name] == nil, "two examples have the name \(example.name)")
        found[example.name] = withoutIndentation(example.lines)
        open = nil
      } else {
        open?.lines.append(line)
      }
    }
    return found
  }

  /// The Swift blocks in an article, each with the name in the comment before it.
  private static func blocks(of article: String) throws -> [(name: String?, text: String)] {
    let text = try String(contentsOf: catalogue.appending(path: article), encoding: .utf8)
    var found: [(name: String?, text: String)] = []
    var before: Substring = ""
    var open: [Substring]?
    for line in text.split(separator: "\n", omittingEmptySubsequences: false) {
      if let lines = open {
        guard line == "```" else {
          open?.append(line)
          continue
        }
        let name = before.wholeMatch(of: /<!-- example: (\S+) -->/).map { String($0.output.1) }
        found.append((name, withoutIndentation(lines)))
        open = nil
      } else if line == "```swift" {
        open = []
      }
      if open == nil, !line.isEmpty { before = line }
    }
    return found
  }

  private static func withoutIndentation(_ lines: [Substring]) -> String {
    let depth = lines.filter { !$0.isEmpty }.map { $0.prefix { $0 == " " }.count }.min() ?? 0
    return lines.map { String($0.dropFirst(depth)) }.joined(separator: "\n")
  }

  @Test("every example in an article is compiled and run", arguments: articles)
  func examplesAreCompiled(_ article: String) throws {
    let examples = try Self.examples()
    for block in try Self.blocks(of: article) {
      let name = try #require(block.name, "an example in \(article) has no name: \(block.text)")
      #expect(examples[name] == block.text, "\(article) and the example \(name) differ")
    }
  }

  @Test("every compiled example appears in an article")
  func examplesAreShown() throws {
    let shown = try Self.articles.flatMap { try Self.blocks(of: $0).compactMap(\.name) }
    for name in try Self.examples().keys { #expect(shown.contains(name), "\(name) is in no article") }
    #expect(!shown.isEmpty)
  }

  @Test("the cluster of one applies its proposals")
  func runClusterOfOne() throws { #expect(try clusterOfOne() == ["hello"]) }

  @Test("several writes are completed in order")
  func runWrites() throws {
    var cluster = try EnvelopeCluster(1)
    let committed = cluster.nodes[0].commitIndex
    try cluster.feed(0) { try proposeTwo(&$0, &$1) }
    #expect(cluster.nodes[0].commitIndex == committed.advanced(by: 2))
  }

  @Test("a joining node becomes a learner, then a voter, and replaces another node")
  func runMembership() throws {
    var cluster = try EnvelopeCluster(3)
    let leader = try #require(cluster.leader)
    let (new, old) = (Member(id: NodeID(4), address: "n4:1", store: .durable), (leader + 1) % 3)
    let state = joiningState(knowing: cluster.nodes[leader].configuration)
    cluster.nodes.append(try RaftNode(id: new.id, recovered: state, seed: 4, now: cluster.now))
    let invited = try cluster.feed(leader) { try invite(new, at: &$0, into: &$1) }
    cluster.run(ticks: 20)
    #expect(cluster.nodes[3].commitIndex == invited.index)
    #expect(cluster.nodes[3].configuration.learners == [new.id])
    let oldID = cluster.nodes[old].id
    let hasStarted = try cluster.feed(leader) { try replace(oldID, by: new.id, at: &$0, into: &$1) }
    #expect(hasStarted && !isSettled(cluster.nodes[leader]))
    cluster.run(ticks: 20)
    #expect(isSettled(cluster.nodes[3]) && cluster.nodes[3].configuration.isVoter(new.id))
    #expect(hasLeft(cluster.nodes[old]) && !hasLeft(cluster.nodes[3]))
  }

  @Test("leases are enabled for the whole cluster, and reads need no round")
  func runLeases() throws {
    var cluster = try EnvelopeCluster(3)
    let leader = try #require(cluster.leader)
    try cluster.feed(leader) { try useLeases(true, at: &$0, into: &$1) }
    cluster.run(ticks: 20)
    var outputs = Outputs()
    cluster.nodes[leader].readIndex(ReadID(boot: 1, number: 1), into: &outputs)
    #expect(outputs.reads.map(\.readIndex) == [cluster.nodes[leader].commitIndex])
  }
}
