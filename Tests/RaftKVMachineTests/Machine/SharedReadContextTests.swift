import Dispatch
import RaftCore
import Testing

@testable import RaftKVMachine
@testable import RaftKVMachineSupport

/// The machine and its copies share one `RandomKeyCursor` and one `SavedScanCursors`.
@Suite("The positions that long reads share with their machine")
struct SharedReadContextTests {
  private func filledMachine() -> KeyValueMachine {
    var log = MachineLog()
    log.run((0..<100).map { "SET key_\($0) 1" })
    return log.machine
  }

  @Test("RANDOMKEY takes the same walk, whether the machine answers or a copy does")
  func walk() {
    let query = KeyValueQuery.run([MachineLog.call("RANDOMKEY")])
    var (alone, copied) = (filledMachine(), filledMachine())
    let expected = (0..<20).map { _ in alone.readBriefly(query) }
    let answers = (0..<20).map { turn -> KeyValueAnswer? in
      turn.isMultiple(of: 2) ? copied.detached(in: nil).read(query) : copied.readBriefly(query)
    }
    #expect(expected.contains { $0 != expected[0] })
    #expect(answers == expected)
  }

  @Test("later reads change no reply that someone still holds, and show nothing of earlier ones")
  func reusedArrays() {
    var log = MachineLog()
    let values = [1, 1, 7, 7, 2, 512, 513].enumerated().map { String(repeating: "\($0)", count: $1) }
    log.run(values.enumerated().map { "SET k\($0) \($1)" })
    var held: [(KeyValueAnswer?, KeyValueAnswer)] = []
    for turn in 0..<24 {
      let numbers = (0..<(turn == 9 ? 600 : 8)).map { ($0 + turn) % 8 }
      let calls = numbers.map {
        KeyValueCall.ofConnection(MachineLog.call("GET k\($0)").arguments, in: MachineLog.namespace)
      }
      held.append(
        (log.machine.readBriefly(.run(calls)), .replies(numbers.map { $0 < 7 ? .bulk(values[$0]) : .null })))
      for (answer, expected) in held { #expect(answer == expected) }
      if turn % 3 > 0 { held.removeLast() }
    }
  }

  @Test("no bookmark is lost if several threads add them at once")
  func bookmarks() {
    let landmarks = ScanKeyRange(namespace: [], prefix: [])
    let counts = (0..<200).map { _ in
      let bookmarks = SavedScanCursors()
      DispatchQueue.concurrentPerform(iterations: 4) { thread in
        for number in 0..<64 as Range<UInt8> {
          _ = bookmarks.cursor(to: [UInt8(thread), number], among: landmarks)
        }
      }
      return bookmarks.searchUnits / WorkMeter.lookupUnits
    }
    #expect(Set(counts) == [256])
  }
}
