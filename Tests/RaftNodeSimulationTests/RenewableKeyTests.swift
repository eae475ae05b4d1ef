import RaftCore
import RaftKVMachine
import RaftServer
import Testing

@Suite("Renewable keys")
struct RenewableKeyTests {
  @Test("the work after an outage has its own budget, which covers 10,000 keys")
  func budget() {
    var machine = KeyValueMachine()
    let keys = (0..<11_000).map { Bytes("service/\($0)".utf8) }
    for first in stride(from: 0, to: keys.count, by: 1_000) {
      let changes = keys[first..<first + 1_000].map { key in
        var change = KeyChange(namespace: [1], key: key, action: .put([0x31], milliseconds: 10_000))
        change.isRenewable = true
        return change
      }
      _ = machine.apply(.change(changes), at: ApplyContext(revision: UInt64(first + 1), time: 1))
    }
    _ = machine.apply(
      .put(namespace: [1], key: [1], value: [0x31]), at: ApplyContext(revision: 20_000, time: 60_000))
    #expect(machine.savedHead(of: [1], in: [1]) != nil)
    let livingCount = keys.count { machine.savedHead(of: $0, in: [1]) != nil }
    #expect((10_000..<keys.count).contains(livingCount))
  }
}
