import Foundation
import RaftCore
import RaftKV
import RaftServer
import Testing

@Suite("A node's status as JSON")
struct NodeStatusTests {
  /// The section about the status in `Docs/reference/json-administration.md`.
  private static func manual() throws -> String {
    let root = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
      .deletingLastPathComponent()
    let text = try String(
      contentsOf: root.appending(path: "Docs/reference/json-administration.md"), encoding: .utf8)
    let start = try #require(text.range(of: "`status` answers on one line:")).upperBound
    return String(text[start...].prefix(upTo: text[start...].range(of: "\n## ")?.lowerBound ?? text.endIndex))
  }

  @Test("the manual's example has every field, in the order in which a node writes them")
  func example() throws {
    let example = try #require(try Self.manual().components(separatedBy: "```\n").dropFirst().first)
    let value = try #require(try JSONValueTests.value(example))
    let status = try #require(NodeStatus(json: value))
    #expect(String(decoding: status.json.text, as: UTF8.self) == String(decoding: value.text, as: UTF8.self))
    #expect(status.role == .leader && status.members.count == 3)
  }

  @Test("every property is parsed from a field that the manual names")
  func properties() throws {
    let names = Set(try Self.manual().matches(of: /`([a-z_]+)`/).map { String($0.output.1) })
    #expect(unread(NodeStatus.self, names) == [])
    #expect(unread(NodeStatus.MemberStatus.self, names) == [])
    #expect(unread(NodeStatus.SnapshotTransfer.self, names) == [])
    #expect(unread(NodeStatus.LastWords.self, names) == [])
    #expect(unread(VolumeSpace.self, names) == [])
    #expect(unread(ClientTraffic.self, names) == [])
  }

  /// The properties that none of the named fields changes.
  private func unread<Record: JSONRecord>(_ type: Record.Type, _ names: Set<String>) -> [String] {
    let words = ["n7", "c7", "leader", "voter", "database", "log"].map(JSONValue.string)
    let values =
      words + [
        .number("7"), .bool(true), .object([]), .array([.string("a:1")]), .array([.object([])]),
      ]
    var unread = Mirror(reflecting: Record()).children.compactMap(\.label)
    for name in names {
      for value in values {
        guard let record = Record(json: .object([.init(name, value)])) else { continue }
        let changed = zip(Mirror(reflecting: record).children, Mirror(reflecting: Record()).children)
          .filter { "\($0.value)" != "\($1.value)" }
        unread.removeAll { label in changed.contains { $0.0.label == label } }
      }
    }
    return unread
  }

  @Test("unknown fields and fields of another type are ignored, and missing ones have defaults")
  func leniency() throws {
    let text = #"{"addr":"a:1","term":"later","news":[1],"members":[{"id":"n2","mood":7}],"role":"observer"}"#
    let value = try #require(try JSONValueTests.value(text))
    let status = try #require(NodeStatus(json: value))
    var expected = NodeStatus()
    expected.address = "a:1"
    expected.members = [NodeStatus.MemberStatus()]
    expected.members[0].id = NodeID(2)
    #expect(status == expected)
    #expect(NodeStatus(json: .array([])) == nil)
  }
}
