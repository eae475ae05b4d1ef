import RaftCore
import RaftKV
import RaftServer
import RaftTestSupport
import Testing

/// If one of these tests fails, a committed entry has changed its meaning. Keep the old behavior for old entries,
/// through a property of `Rules`, and leave the recording alone.
@Suite("Logs of released versions mean what they meant", .tags(.slow))
struct ReplayTests {
  @Test("entries of 0.2 give the same replies and the same state", arguments: Recording.all(of: "0.2.0"))
  func firstFormat(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test(
    "entries up to level 5 give the same replies, charges and state", arguments: Recording.all(of: "0.3.0"))
  func level5(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test("entries of level 6 give the same replies, charges and state", arguments: Recording.all(of: "0.4.0"))
  func level6(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test("entries of level 7 give the same replies, charges and state", arguments: Recording.all(of: "0.5.0"))
  func level7(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test("entries of level 8 give the same replies, charges and state", arguments: Recording.all(of: "0.6.0"))
  func level8(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test(
    "entries of level 9 give the same replies, charges and state", .long,
    arguments: Recording.all(of: "0.7.0"))
  func level9(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test(
    "entries of level 10 give the same replies, charges and state", .long,
    arguments: Recording.all(of: "0.8.0"))
  func level10(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test(
    "entries of level 11 give the same replies, charges and state", .long,
    arguments: Recording.all(of: "0.9.0"))
  func level11(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test(
    "entries of level 12 give the same replies, charges and state", arguments: Recording.all(of: "0.10.0"))
  func level12(_ recording: Recording) throws {
    if let difference = try recording.firstDifference() { Issue.record("\(difference)") }
  }

  @Test(
    "the recordings use every command of their level",
    arguments: [
      ("0.2.0", 1), ("0.3.0", 5), ("0.4.0", 6), ("0.5.0", 7), ("0.6.0", 8), ("0.7.0", 9), ("0.8.0", 10),
      ("0.9.0", 11), ("0.10.0", 12),
    ])
  func coverage(version: String, level: Int) throws {
    var used: Set<String> = []
    for recording in Recording.all(of: version) {
      for case .entry(let entry) in try recording.records() {
        guard case .payload(let payload) = entry.content else { continue }
        for call in try Recording.calls(in: payload) {
          let words = call.arguments.prefix(2).map {
            String(decoding: $0.prefix(20), as: UTF8.self).lowercased()
          }
          used.formUnion([words[0], words.joined(separator: "|")])
        }
      }
    }
    let released = CommandTable.all.filter { info in
      let call = KeyValueCall(namespace: [], arguments: [Bytes(info.name.utf8)])
      return !info.isConnection && Int(KeyValueMachine.level(of: .run([call]))) <= level
    }
    let names = released.flatMap { [$0.name] + $0.subcommands.filter { Int($0.level) <= level }.map(\.name) }
    #expect(names.count > 50)
    #expect(names.filter { !used.contains($0) } == [])
  }
}
