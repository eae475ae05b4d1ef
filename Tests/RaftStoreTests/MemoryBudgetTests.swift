import RaftSystem
import Synchronization
import Testing

@Suite("The memory budget")
struct MemoryBudgetTests {
  /// A process whose free memory goes through a list, one value for each measurement, and then keeps the last.
  private final class Process: Sendable {
    let free: Mutex<[Int]>

    init(freeMebibytes: [Int]) { free = Mutex(freeMebibytes) }

    var budget: MemoryBudget {
      MemoryBudget(bytes: 1 << 30) { [self] wanted in
        free.withLock { ($0.count > 1 ? $0.removeFirst() : $0[0]) << 20 >= wanted }
      }
    }

    var unread: Int { free.withLock { $0.count - 1 } }
  }

  @Test("a command waits for memory only if other work may release some", arguments: [0, 8 << 20])
  func command(clientBytes: Int) {
    let process = Process(freeMebibytes: [1, 1, 1, 500])
    let budget = process.budget
    budget.change(.clients, by: clientBytes)
    budget.draw(forCommand: 64 << 20)
    #expect(process.unread == (clientBytes == 0 ? 2 : 0))
    #expect(budget.commandBytes == 64 << 20)
    budget.endCommands()
    #expect(budget.commandBytes == 0)
  }

  private func always() -> Bool { true }

  @Test("a long read gives up without room, and returns what it has drawn")
  func read() {
    let budget = Process(freeMebibytes: [500, 500, 1]).budget
    var results: [Bool] = []
    budget.reading(while: always) {
      results.append(budget.draw(forRead: 2 << 20))
      #expect(budget[.reads] == 2 << 20 && budget.commandBytes == 0)
      results.append(budget.draw(forRead: 4 << 20))
    }
    #expect(results == [true, false] && budget[.reads] == 0)
  }

  @Test(
    "beside unread replies, a long read waits for room for copies of the longest value, or until nobody wants it",
    arguments: [(1, 1), (100, 3)])
  func waitingRead(valueMebibytes: Int, expectedLooks: Int) {
    let budget = Process(freeMebibytes: [300]).budget
    budget.reading(while: always) { #expect(budget.draw(forRead: valueMebibytes << 20)) }
    budget.change(.replies, by: 300 << 20)
    var looks = 0
    func isWanted() -> Bool {
      looks += 1
      return looks < 3
    }
    budget.reading(while: isWanted) {}
    #expect(looks == expectedLooks)
  }
}
