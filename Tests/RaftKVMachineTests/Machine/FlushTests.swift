import RaftCore
import RaftKVModel
import RaftStateMachine
import RaftTestSupport
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension MachineLog {
  /// Creates a log with one key in the default namespace and in `named`, and many expiring ones in another.
  fileprivate init(filling namespace: String, level: UInt8 = FeatureLevel.highest) {
    self.init(level: level)
    run(["SET kept v EX 99", "@named SET kept v"])
    fill(namespace)
    settle()
  }

  fileprivate mutating func fill(_ namespace: String) {
    run((0..<2_500).map { "@\(namespace) SET k\($0) v PXAT 500000" })
  }

  fileprivate var expiryCount: Int {
    var count = 0
    ExpiryIndex.scan(machine.keyspace.backend) { _, _ in
      count += 1
      return true
    }
    return count
  }
}

@Suite("Flushing a large namespace")
struct FlushTests {
  @Test(
    "a flush leaves the expiries to ticks, and needn't read a key for their size", .tags(.slow),
    arguments: ["1", "pages", "62"], [10, 11] as [UInt8])
  func sweep(namespace: String, level: UInt8) throws {
    var log = MachineLog(filling: namespace, level: level)
    #expect(namespace == "1" || log.record(namespace)?.isMeasured == true)
    log.run("@\(namespace) FLUSHDB")
    // From level 11, the flush itself takes the first step, and the last tick ends the pass too.
    let (left, ticks) = level == 10 ? (2_501, 4) : (2_442, 3)
    #expect(log.expiryCount == left)
    var other = try log.restored()
    #expect(
      other.snapshot == log.snapshot
        && other.machine.keyspace.countedBytes == log.machine.keyspace.countedBytes)
    #expect(log.settle() == ticks && other.settle() == ticks)
    #expect(log.expiryCount == 1 && other.snapshot == log.snapshot && log.record("pages") == nil)
    #expect(try log.machine.keyspace.countedBytes == log.restored().machine.keyspace.countedBytes)
  }

  @Test("keys that return with the same expiry keep it, and count once")
  func refill() throws {
    var log = MachineLog(filling: "1")
    log.configure("1", "maxmemory=1gb")
    for _ in 0..<2 {
      log.run("@1 FLUSHDB")
      log.apply(.tick)
      log.fill("1")
    }
    log.settle()
    try NamespaceRecount.check(log.machine)
    #expect(try log.machine.keyspace.countedBytes == log.restored().machine.keyspace.countedBytes)
    log.time = 600_000
    log.apply(.tick)
    log.settle()
    #expect(log.run("@1 DBSIZE") == .integer(0) && log.expiryCount == 0)
  }

  @Test("a flush that is undone leaves everything as it was")
  func undone() throws {
    var log = MachineLog(filling: "pages")
    log.set(.replyLimit, 1_024)
    let before = log.snapshot
    #expect(
      log.run(["@pages FLUSHDB", "EVAL return_string.rep('x',2000) 0"], marks: .transaction)[0].isOverBudget)
    log.settle()
    #expect(log.snapshot == before)
  }

  @Test("a flush aborts the WATCH of an absent key only in its own namespace", arguments: [false, true])
  func watches(isOnlyOne: Bool) {
    for (level, expected) in [(9, [true, true]), (10, [false, true])] {
      var log = MachineLog(filling: "1", level: UInt8(level))
      if isOnlyOne { log.run(["DEL kept", "@named DEL kept"]) }
      let since = WatchedKey.absence | log.revision
      log.run(["@1 SET lock v", "@1 FLUSHDB"])
      let areAborted = ["default", "1"].map { name in
        let key = WatchedKey(namespace: Bytes(name.utf8), key: Bytes("lock".utf8), version: since)
        return log.apply(.run([MachineLog.call("DBSIZE")], watched: [key])) == .changed
      }
      #expect(areAborted == expected)
    }
  }
}
