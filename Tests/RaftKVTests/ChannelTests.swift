import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("Channel subscriptions")
struct ChannelTests {
  @Test(
    "patterns that are slow to match cost little, however many there are", .long, .realTime,
    .timeLimit(.minutes(1)))
  func slowPatterns() {
    let channels = PubSubRegistry()
    let letters = Bytes(repeating: UInt8(ascii: "a"), count: 1_000)
    for number in 0..<300 {
      channels.add(1, toAllLike: Bytes("*".utf8) + letters + Bytes("b\(number)".utf8))
    }
    let channel = PubSubChannelName(Bytes(repeating: UInt8(ascii: "a"), count: 1 << 20))
    channels.add(1, to: channel)
    var meter = WorkMeter()
    for _ in 0..<3 {
      #expect(channels.receiverCount(of: channel) == 1)
      #expect(channels.receivers(of: channel, &meter).count == 1)
    }
    #expect(meter.refusal != nil)
  }

  @Test("a client may have more channels than patterns")
  func limits() {
    var (subscriptions, writer) = (ClientSubscriptions(of: 1, in: PubSubRegistry()), RESPWriter())
    let request = Words((0...ClientSubscriptions.patternCountMax + 1).map { Bytes("\($0)".utf8) })
    subscriptions.change(request, "subscribe", &writer)
    subscriptions.change(request, "psubscribe", &writer)
    #expect(subscriptions.count(of: .channel) == 10_001 && subscriptions.count(of: .pattern) == 10_000)
    #expect(String(decoding: writer.take().suffix(60), as: UTF8.self).hasSuffix("10000 patterns\r\n"))
  }

  @Test("a message reaches the clients of its channel and of matching patterns")
  func receivers() {
    let channels = PubSubRegistry()
    channels.add(1, to: PubSubChannelName(Bytes("news".utf8)))
    channels.add(2, toAllLike: Bytes("n*s".utf8))
    channels.add(3, toAllLike: Bytes("x*".utf8))
    var meter = WorkMeter()
    #expect(channels.receivers(of: PubSubChannelName(Bytes("news".utf8)), &meter).map(\.client) == [1, 2])
    #expect(channels.names(.plain, like: GlobPattern(Bytes("n*".utf8))) == [Bytes("news".utf8)])
  }
}
