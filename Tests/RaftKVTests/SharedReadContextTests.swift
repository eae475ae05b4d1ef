import Dispatch
import RaftCore
import RaftServer
import Testing

@testable import RaftKVMachine

/// The machine and its copies share one `RandomWalk` and one `ScanBookmarks`.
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

  @Test("no bookmark is lost if several threads add them at once")
  func bookmarks() {
    let landmarks = Landmarks(namespace: [], prefix: [])
    let counts = (0..<200).map { _ in
      let bookmarks = ScanBookmarks()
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
