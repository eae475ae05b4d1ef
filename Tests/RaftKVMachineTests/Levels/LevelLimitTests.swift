import Foundation
import RaftCore
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// `NEWEST_LEVEL=10` checks an earlier level against those before it. `SWEEP_SHAPES=sets:50000:20` chooses a data set, its
/// size, and the bytes that are added to each member.
@Suite("The newest level runs what an earlier one ran under the same limits")
struct LevelLimitTests {
  private static let newest =
    ProcessInfo.processInfo.environment["NEWEST_LEVEL"].flatMap { UInt8($0) } ?? FeatureLevel.highest

  /// These take the place of the sweep's commands with many members. The words after `|` are repeated for each `#`. After `MULTI`, the whole
  /// command is.
  ///
  /// A `*` marks the known exception. A command that changes or removes a short member must hold its whole bucket, which level 9
  /// didn't have.
  private static let manyMembers = SweepCase.parse(
    """
    [lists]
    RPUSH list | new:#
    [sets]
    SADD set | new:#
    SADD copy | new:#
    * SREM set | member:#
    SMISMEMBER set | new:#
    MULTI SADD set | new:#
    [hashes]
    HSET hash | new:# 1
    HSET copy | f# new:#
    * HSET hash | member:# 1
    * HDEL hash | member:#
    MULTI HSET copy | f# new:#
    [sorted sets]
    ZADD scores | 1000000# new:#
    ZADD copy | # new:#
    * ZREM scores | member:#
    MULTI ZADD scores | 1000000# new:#
    """)

  /// Returns a replica for each level with a data set, the newest last.
  private static func replicas(with dataSet: String, _ data: SweepData) -> [MachineLog] {
    let calls = data.commands(of: dataSet).lines.map { call(data.words($0)) }
    var logs: [MachineLog] = []
    for level in 9...newest {
      // Small commands store the same from level 10 on.
      var log = level > 10 ? logs[logs.count - 1] : MachineLog()
      log.level = level
      if level <= 10 { for call in calls { log.apply(.run([call])) } }
      logs.append(log)
    }
    return logs
  }

  private static func call(_ words: [Bytes]) -> KeyValueCall {
    KeyValueCall(namespace: MachineLog.namespace, arguments: words)
  }

  private static func prepared(_ log: MachineLog, by lines: [String], _ data: SweepData) -> MachineLog {
    var log = log
    // Only a connection knows SELECT, and the other database is empty here.
    for line in lines where !line.hasPrefix("SELECT") { log.apply(.run([call(data.words(line))])) }
    return log
  }

  private static func dump(of key: String, in log: MachineLog) -> Bytes {
    var log = log
    return if case .bulk(let bytes) = log.run("DUMP \(key)") { bytes } else { [] }
  }

  private static func compare(_ requests: [LevelLimitComparison.Request], _ title: String) {
    // From level 12, that reply has the further fields of Redis 8.8.
    let hasLongerReply = title.hasPrefix("XINFO STREAM")
    for finding in LevelLimitComparison.findings(
      in: requests[requests.count - 1], against: requests.dropLast())
    where !hasLongerReply || finding.setting != .replyLimit {
      Issue.record("\(title): \(finding)")
    }
  }

  private static func check(_ dataSet: String, _ data: SweepData) throws {
    // Only a connection knows NAMESPACES.
    let cases = try SweepCase.all().filter {
      $0.dataSet == dataSet && $0.command != "NAMESPACES" && !$0.needsLevel12 && !$0.hasManyMembers
    }
    let (logs, firstKey) = (replicas(with: dataSet, data), data.commands(of: dataSet).firstKey)
    var cache: [[String]: [MachineLog]] = [:]
    for each in cases {
      let ready = cache[each.preparation] ?? logs.map { prepared($0, by: each.preparation, data) }
      cache[each.preparation] = ready
      let words = data.words(each.command) { dump(of: firstKey, in: logs[0]) }
      compare(ready.map { .init(log: $0, calls: [call(words)]) }, "\(each.command), \(data)")
    }
    for each in manyMembers where each.dataSet == dataSet {
      for step in [1, 3] {
        let parts = each.command.components(separatedBy: " | ")
        let members = SweepData.repeated(parts[1], for: stride(from: 0, to: data.size, by: step))
        let lines =
          parts[0].hasPrefix("MULTI ")
          ? members.map { "\(parts[0].dropFirst(6)) \($0)" } : [([parts[0]] + members).joined(separator: " ")]
        let calls = lines.map { call(data.words($0)) }
        let bucketBytes =
          each.isMarked && data.padding <= 100 ? members.count * BucketTable.bucketBytesMax : 0
        compare(
          logs.map { .init(log: $0, calls: calls, allowedBytes: $0.level == 9 ? bucketBytes : 0) },
          "\(each.command) for \(members.count) of \(data)")
      }
    }
  }

  @Test("for each command on a few members", arguments: ["sets", "hashes"])
  func quick(dataSet: String) throws { try Self.check(dataSet, SweepData(size: 30, padding: 1_100)) }

  /// Members of 100 bytes are the longest that buckets take, and those of 1,100 have overflow records. Hashes and sets of short
  /// members get buckets only at several thousands.
  private static let shapes =
    ProcessInfo.processInfo.environment["SWEEP_SHAPES"] ?? """
      strings:200:0,strings:200:1100,keys:200:0,keys:200:1100,lists:200:0,lists:1000:100,lists:200:1100,streams:300:0,\
      streams:100:1100,sketches:100:0,places:600:0,places:200:1100,sets:200:0,sets:8000:0,sets:2500:100,sets:300:1100,\
      hashes:200:0,hashes:2500:100,hashes:300:1100,sorted sets:100:0,sorted sets:2000:0,sorted sets:600:100,\
      sorted sets:200:1100
      """

  @Test("for each command of the sweep", .long, arguments: shapes.components(separatedBy: ","))
  func sweep(shape: String) throws {
    let parts = shape.components(separatedBy: ":")
    let (size, padding) = (try #require(Int(parts[1])), try #require(Int(parts[2])))
    try Self.check(parts[0], SweepData(size: size, padding: padding))
  }

  @Test("for each data set of the sweep")
  func coverage() throws {
    let checked = Self.shapes.components(separatedBy: ",").map { $0.components(separatedBy: ":")[0] }
    // No earlier level writes documents, and a connection answers the commands of messages.
    #expect(Set(try SweepCase.all().map(\.dataSet)) == Set(checked + ["documents", "messages"]))
  }

  @Test("for many random members", .long, arguments: [0, 200])
  func draws(padding: Int) {
    let data = SweepData(size: 6_000, padding: padding)
    let logs = Self.replicas(with: "hashes", data)
    for count in [200, -200, 600, -3_000] {
      let calls = [Self.call(data.words("HRANDFIELD hash \(count) WITHVALUES"))]
      Self.compare(logs.map { .init(log: $0, calls: calls) }, "HRANDFIELD \(count) of \(data)")
    }
  }

  @Test("for new members that are scattered over many buckets", .long)
  func scattered() {
    let data = SweepData(size: 12_000, padding: 100)
    let members = SweepData.repeated("new:# 1", for: 0..<4_000).joined(separator: " ")
    let calls = [Self.call(data.words("HSET hash \(members)"))]
    Self.compare(Self.replicas(with: "hashes", data).map { .init(log: $0, calls: calls) }, "HSET to \(data)")
  }
}
