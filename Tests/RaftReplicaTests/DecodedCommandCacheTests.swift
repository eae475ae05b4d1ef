import RaftCore
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftReplica

@Suite("Commands that are kept between their check and their turn")
struct DecodedCommandCacheTests {
  private let checked = DecodedCommandCache()

  private func take(_ bytes: Bytes) -> UInt64? {
    checked.take(matching: ByteReader(bytes))?.command(as: UInt64.self)
  }

  @Test("a command is found only by its own bytes and only once, however many share a slot")
  func crowded() {
    let numbers = 0..<5_000 as Range<UInt64>
    for number in numbers { checked.keep(number, from: ByteReader(number.encoded())) }
    let found = numbers.compactMap { number in take(number.encoded()).map { $0 == number } }
    #expect((500...1_024).contains(found.count) && !found.contains(false))
    #expect(numbers.allSatisfy { take($0.encoded()) == nil })
  }

  @Test("a long command isn't kept", arguments: [0, 1])
  func long(excess: Int) {
    let bytes = Bytes(repeating: 1, count: DecodedCommandCache.commandBytesMax + excess)
    checked.keep(7 as UInt64, from: ByteReader(bytes))
    #expect(take(bytes) == (excess == 0 ? 7 : nil))
  }

  private struct Sum: CodableStateMachine {
    struct Command: Codable {
      static let decodings = Atomic(0)
      var amount = 3

      init() {}

      init(from decoder: any Decoder) throws {
        amount = try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .amount)
        Self.decodings.add(1, ordering: .relaxed)
      }
    }

    var total = 0

    mutating func apply(_ command: Command, at context: ApplyContext) -> Int {
      total += command.amount
      return total
    }
  }

  @Test("a replica decodes its own command once", .realTime)
  func once() async throws {
    let replica = try await Replica.start(Sum(), at: "127.0.0.1:0", store: .memory())
    try await replica.ready()
    let totals = [try await replica.propose(Sum.Command()), try await replica.propose(Sum.Command())]
    await replica.stop()
    let decodings = Sum.Command.decodings.load(ordering: .relaxed)
    #expect(totals == [3, 6] && decodings == 2)
  }
}
