import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

@Suite("The memory of clients")
struct ClientMemoryTests {
  private final class Holder: ClientMemoryHolder {
    var heldBytes = 0
    var isOver = false
    var isStalled = false
    private var account: ClientMemory.Account?
    private let memory: ClientMemory

    init(_ memory: ClientMemory, from origin: UInt64) {
      self.memory = memory
      account = memory.open(for: self, from: origin)
    }

    func hold(_ bytes: Int) {
      heldBytes = bytes
      if let account { memory.note(bytes, for: account) }
    }

    func letGo() {
      isOver = true
      heldBytes = 0
    }

    func close() { if let account { memory.close(account) } }
  }

  @Test("at the limit, the origin that uses the most memory loses its largest connection")
  func fairness() {
    let memory = ClientMemory(bytesMax: 1_000)
    let honest = Holder(memory, from: 1)
    let greedy = (0..<10).map { _ in Holder(memory, from: 2) }
    honest.hold(300)
    for (number, holder) in greedy.enumerated() { holder.hold(60 + number) }
    #expect(greedy.allSatisfy { !$0.isOver })
    greedy[0].hold(120)
    #expect(greedy.map(\.isOver) == [true] + Array(repeating: false, count: 9))
    #expect(!honest.isOver)
    // A client isn't disconnected just because it uses more memory than before.
    honest.hold(420)
    #expect(!honest.isOver)
    #expect(greedy.map(\.isOver) == [true] + Array(repeating: false, count: 8) + [true])
    #expect(memory.bytes <= 1_000)
  }

  @Test("stalled clients go first, but only if that makes enough room", arguments: [800, 1_100])
  func stalled(bytes: Int) {
    let memory = ClientMemory(bytesMax: 1_000)
    let holders = (0..<3).map { _ in Holder(memory, from: 1) }
    for holder in holders.prefix(2) { holder.isStalled = true }
    for (holder, held) in zip(holders, [100, 200, bytes]) { holder.hold(held) }
    #expect(holders.map(\.isOver) == [false, bytes == 800, bytes != 800])
  }

  @Test("memory that a client has since released does not count")
  func measuredAnew() {
    let memory = ClientMemory(bytesMax: 1_000)
    let (reader, other) = (Holder(memory, from: 1), Holder(memory, from: 2))
    reader.hold(900)
    reader.heldBytes = 100
    other.hold(800)
    #expect(!reader.isOver && !other.isOver)
    #expect(memory.bytes == 900)
  }

  @Test("closed connections no longer count")
  func ends() {
    let memory = ClientMemory(bytesMax: 1_000)
    let holders = (0..<100).map { Holder(memory, from: UInt64($0 % 7)) }
    for holder in holders { holder.hold(10) }
    for holder in holders.reversed() where holder !== holders[3] { holder.close() }
    #expect(memory.bytes == 10)
    holders[3].close()
    holders[3].close()
    #expect(memory.bytes == 0)
  }
}
