import RaftAllocationCounter
import RaftCore
import RaftStateMachine
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport
@testable import RaftSystem

@Suite(
  "What each request really allocates and stores, beside what it is charged", .tags(.slow),
  .enabled(if: allocation_counter_is_available(), "it needs glibc's allocator"))
struct ChargeTests {
  private static let plain = LargeRequests.data()
  private static let calls = LargeRequests.calls(on: plain)
  private static let versioned = {
    var log = plain
    let revision = LargeRequests.keepVersions("keep-versions=20", in: &log)
    return (log: log, revision: revision)
  }()
  private static let requests = calls + LargeRequests.others(revision: versioned.revision)

  /// What a request has taken, in bytes.
  private struct Weight {
    var peak = 0
    var stored = 0
    var charged = 0
    var held = 0
    /// The memory for which the node makes room without a charge.
    var allowed = 0
    var error: String?
    var isRefused = false

    /// Returns the highest peak for a charge. A node leaves a command half as much again as its limit. The constant is for
    /// the pages that the store copies, because it shares them with the original data.
    func peakMax(for charge: Int) -> Int { (charge + allowed) * 3 / 2 + Self.fixedBytes }

    /// The highest charge that is too low for the peak.
    var insufficientCharge: Int { (peak - Self.fixedBytes) * 2 / 3 - allowed }

    private static var fixedBytes: Int { 128 << 10 }
  }

  private static func weigh(_ request: LargeRequest, on log: inout MachineLog) -> Weight {
    var weight = Weight()
    if request.kind == .changes { LargeRequests.overwrite(in: &log) }
    let former = log.machine.keyspace.countedBytes
    log.revision += 1
    let context = ApplyContext(revision: log.revision, time: log.time, level: log.level)
    switch request.content {
    case .command(let command):
      allocation_counter_begin_weighing()
      let outcome = log.machine.apply(command, at: context)
      weight.peak = Int(allocation_counter_end_weighing())
      let meter = log.machine.keyspace.meter
      weight.charged = LargeRequests.commandBytesMax - meter.totalBytesLeft + meter.counters[3]
      (weight.held, weight.allowed) = (meter.heldBytes, command.payloadBytes)
      if case .replies(let replies) = outcome, case .error(let text)? = replies.first { weight.error = text }
      if case .refused(let refusal) = outcome { weight.error = "\(refusal.reason)" }
    case .query(let query):
      allocation_counter_begin_weighing()
      let answer = log.machine.ask(query, isBrief: false)
      weight.peak = Int(allocation_counter_end_weighing())
      weight.charged = log.machine.keyspace.meter.counters[3] + bytes(of: answer)
    }
    weight.stored = log.machine.keyspace.countedBytes - former
    weight.isRefused = log.machine.keyspace.meter.hasRefused
    // The limits on requests bound the number of their words.
    weight.allowed += 160 * (request.wordCount + request.unchargedItems)
    // The process makes room for a second copy of one long value.
    let tally = log.machine.keyspace.tally
    if tally.keys <= 2, tally.members <= 8 { weight.allowed += max(weight.stored, 0) }
    return weight
  }

  private static func bytes(of answer: KeyValueAnswer) -> Int {
    if case .changes(let page) = answer {
      return page.items.reduce(0) { sum, item in
        guard case .put(let value) = item.event.content else { return sum }
        return sum + KeyEvent.overheadBytes + item.event.key.count + value.count
      }
    }
    guard case .replies(let replies) = LoggedReadQuery.outcome(of: answer) else { return 0 }
    return Reply.array(replies).bytes
  }

  /// Returns a replica whose limits are those of a node with 1 GiB, scaled down.
  private static func limited(_ log: MachineLog, to bytes: Int) -> MachineLog {
    var log = log
    log.apply(.run([InternalOperationCall.limitMemory(bytes).call]))
    log.machine.settings[.workMemoryLimit] = bytes
    log.machine.settings[.replyLimit] = bytes / 2
    return log
  }

  @Test("every command and every request has a large input")
  func coverage() {
    // Without a policy that counts uses, this one only fails.
    #expect(
      GrowthRequests.commands(missingIn: Self.calls.map(\.name)) == ["object|freq"],
      "add a request to GrowthRequests.large")
    let kinds = Self.requests.map(\.kind)
    #expect(
      LargeRequest.Kind.allCases.filter { !kinds.contains($0) } == [], "add a request to LargeRequests.others"
    )
  }

  @Test("the members that a command lists count from level 13", arguments: [12, 13] as [UInt8])
  func items(level: UInt8) {
    var log = Self.plain
    log.level = level
    log.apply(.run([InternalOperationCall.limitMemory(100 << 10).call]))
    #expect(log.run("SORT set LIMIT 0 1").isOverSetting == (level == 13))
  }

  @Test("no request takes much more memory, or stores more, than it is charged", arguments: [false, true])
  func memory(keepsVersions: Bool) {
    let data = keepsVersions ? Self.versioned.log : Self.plain
    for request in Self.requests where !keepsVersions || request.meetsVersions {
      var log = data
      let weight = Self.weigh(request, on: &log)
      #expect(weight.error == nil, "\(request.name)")
      #expect(weight.stored <= weight.held + 256, "\(request.name)")
      guard weight.peak > weight.peakMax(for: weight.charged) else { continue }
      // A command may compare its memory with a limit, and leave no trace of that in the meter. It then fails, or saves memory.
      log = Self.limited(data, to: weight.insufficientCharge)
      let limited = Self.weigh(request, on: &log)
      if limited.peak > (limited.isRefused ? weight.peak + 16 << 10 : weight.peak * 3 / 4) {
        Issue.record("\(request.name) takes \(weight.peak) bytes, and is charged \(weight.charged)")
      }
    }
  }

  /// The commands that a full cluster accepts although they add data, as in Redis. One adds a byte to each `true`. Without the
  /// pending entries of the other, nobody could empty a stream.
  private static let bookkeeping = ["json.toggle", "xreadgroup"]

  @Test("no request grows the data of a full cluster", arguments: [nil, "maxmemory=", "maxmemory=1gb"])
  func full(limit: String?) {
    var data = limit == nil ? Self.plain : Self.versioned.log
    data.apply(.run([InternalOperationCall.limitVersions(.exhausted).call]))
    if let limit { data.configure("default", limit) }
    for request in Self.requests where limit == nil || request.meetsVersions {
      guard case .command(let command) = request.content, request.mayWrite,
        let accepted = command.mayGrowData ? command.whileFull : command,
        !Self.bookkeeping.contains(where: { request.name.hasPrefix($0) })
      else { continue }
      var log = data
      let weight = Self.weigh(LargeRequest(name: request.name, content: .command(accepted)), on: &log)
      // An expiry takes a few bytes, and so does the version of a deletion.
      if weight.stored > 128 { Issue.record("\(request.name) adds \(weight.stored) bytes") }
    }
  }

  @Test("a read of a document draws its memory from the process while it works")
  func draws() {
    var log = MachineLog()
    #expect(log.run("JSON.SET k $ [" + String(repeating: "1,", count: 30_000) + "1]") == .ok)
    // The read then ends before its last step, at which it would draw in any case.
    log.set(.workMemoryLimit, 3 << 20)
    let read = FrozenStateWork()
    defer { MemoryBudget.shared.end(read) }
    var answer = KeyValueAnswer.notText
    MemoryBudget.shared.reading(read) {
      answer = log.machine.read(.run([MachineLog.call("JSON.GET k $[*]")]))
    }
    let replies: [Reply] = if case .replies(let replies) = answer { replies } else { [] }
    #expect(replies.first?.isOver(.workMemoryLimit) == true)
    let drawnBytes = read.heldBytes.load(ordering: .relaxed)
    #expect(drawnBytes >= 2 << 20)
  }

  /// A build without optimization allocates for each step of a search through an array, so the count stands for the time.
  @Test("a repetition doesn't multiply the work for a long class")
  func longClass() {
    func allocations(_ repetition: String) -> UInt64 {
      let bench = CommandBench()
      let pattern = "(?:[" + String(repeating: #"\\w"#, count: 500) + "]?)\(repetition)z"
      #expect(bench.run(#"JSON.SET k $ [{"text":"!","pattern":"\#(pattern)"}]"#) == .ok)
      let start = allocation_counter_read()
      #expect(bench.run("JSON.GET k $[?(@.text=~@.pattern)]") == .bulk("[]"))
      return allocation_counter_read() - start
    }
    #expect(allocations("{500}") < 2 * allocations("{1}"))
  }
}
