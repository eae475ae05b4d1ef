import RaftCore
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// `compare-redis.py` checks the notices of all commands that Redis 7.0 has. These are those of Redis 7.4.
@Suite("Keyspace notices of expiring fields")
struct KeyspaceNoticeTests {
  /// Returns the notices of a line, each with its letter.
  private static func notices(after line: String) -> [String] {
    var (log, sequencer) = (MachineLog(), KeyspaceNotice.Sequencer())
    log.run(["HSET h a 1 b 2", "HEXPIRE h 100 FIELDS 1 b"])
    let earlier = log.events.count
    log.run(line)
    return log.events.dropFirst(earlier).flatMap { sequencer.notices(after: $0) }
      .map { "\(Unicode.Scalar($0.letter)) \($0.name)" }
  }

  @Test(
    "all ways to set an expiry have the same notices",
    arguments: ["HEXPIRE", "HPEXPIRE", "HEXPIREAT", "HPEXPIREAT"])
  func setting(command: String) {
    #expect(Self.notices(after: "\(command) h 5000 FIELDS 1 a") == ["h hexpire"])
    #expect(Self.notices(after: "\(command) h 5000 XX FIELDS 1 a") == [])
    #expect(Self.notices(after: "\(command) h 0 FIELDS 1 a") == ["h hdel"])
    #expect(Self.notices(after: "\(command) h 0 FIELDS 2 a b") == ["h hdel", "g del"])
  }

  @Test("HPERSIST has a notice if it removes an expiry")
  func persisting() {
    #expect(Self.notices(after: "HPERSIST h FIELDS 1 b") == ["h hpersist"])
    #expect(Self.notices(after: "HPERSIST h FIELDS 1 a") == [])
  }
}
