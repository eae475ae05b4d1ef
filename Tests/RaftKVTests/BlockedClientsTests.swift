import RaftCore
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The queue of waiting clients")
struct BlockedClientsTests {
  private let clients = BlockedClients()

  private func change(_ kind: StoredValue.Kind) {
    let record = StoredValue(kind: kind, payload: []).encoded
    clients.tell(
      [KeyEvent(index: 1, namespace: [], key: [1], content: .put(record: record))], from: 1, through: 1)
  }

  @Test("a new entry wakes one consumer of each group, which wakes the next if it got something")
  func groups() {
    var woken: [Int] = []
    let groups: [Bytes?] = [[1], [2], nil, [2], [1], [1], nil]
    let waiters = groups.enumerated().map { number, group in
      clients.begin(AwaitedKeys(namespace: [], keys: [[1]], kind: .stream, group: group)) {
        woken.append(number)
      }
    }
    change(.stream)
    #expect(woken == [0, 1, 2, 6])
    clients.end(waiters[0], isServed: true)
    clients.goOn(waiters[4])
    #expect(woken == [0, 1, 2, 6, 4])
  }

  @Test("a woken client that leaves passes its turn on")
  func leaving() {
    var woken: [Int] = []
    let waiters = (0..<3).map { number in
      clients.begin(AwaitedKeys(namespace: [], keys: [[1]], kind: .list)) { woken.append(number) }
    }
    change(.list)
    clients.end(waiters[0], isServed: false)
    clients.end(waiters[1], isServed: true)
    #expect(woken == [0, 1])
  }
}
