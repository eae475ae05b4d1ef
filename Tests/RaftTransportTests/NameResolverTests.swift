import Dispatch
import RaftSystem
import RaftTestSupport
import Synchronization
import Testing

@testable import RaftTransport

@Suite("Slow names and few descriptors", .realTime)
struct NameResolverTests {
  private static func resolve(_ host: String, _ resolver: NameResolver, _ loop: EventLoop) async throws
    -> String
  {
    let endpoint = try Endpoint(host: host, port: 1)
    return await withCheckedContinuation { continuation in
      loop.async {
        resolver.resolve(endpoint) {
          continuation.resume(returning: (try? $0.get())?.first?.description ?? "none")
        }
      }
    }
  }

  private static func answer(_ address: String) -> NameResolver.Answer {
    (try? Endpoint(address)).map(NameResolver.askSystem)
      ?? .failure(.cannotResolve(host: "a", reason: address))
  }

  @Test("a name that hangs holds up no other, takes one thread, and is named in a warning")
  func hanging() async throws {
    let (loop, gate) = (EventLoop(), DispatchSemaphore(value: 0))
    let lookUps = Mutex(0)
    let (warnings, warn) = AsyncStream.makeStream(of: String.self)
    let note: @Sendable (String) -> Void = { warn.yield($0) }
    let resolver = NameResolver(loop: loop, warn: note) { endpoint in
      guard endpoint.host == "dead" else { return Self.answer("127.0.0.2:1") }
      lookUps.withLock { $0 += 1 }
      gate.wait()
      return Self.answer("127.0.0.3:1")
    }
    async let first = Self.resolve("dead", resolver, loop)
    async let second = Self.resolve("dead", resolver, loop)
    #expect(await warnings.first { _ in true }?.contains("'dead'") == true)
    #expect(try await Self.resolve("alive", resolver, loop) == "127.0.0.2:1")
    #expect(lookUps.withLock { $0 } == 1)
    for _ in 0..<2 { gate.signal() }
    #expect(try await [first, second] == ["127.0.0.3:1", "127.0.0.3:1"])
  }

  @Test("the last address serves while the resolver is down, but not after the name is gone")
  func outage() async throws {
    let loop = EventLoop()
    let reply = Mutex("127.0.0.2:1")
    let ignore: @Sendable (String) -> Void = { _ in }
    let resolver = NameResolver(loop: loop, warn: ignore) { _ in Self.answer(reply.withLock { $0 }) }
    #expect(try await Self.resolve("a", resolver, loop) == "127.0.0.2:1")
    reply.withLock { $0 = NameResolver.outageReason }
    #expect(try await Self.resolve("a", resolver, loop) == "127.0.0.2:1")
    reply.withLock { $0 = "no such name" }
    var answers: [String] = []
    while answers.count < 100, answers.last != "none" {
      answers.append(try await Self.resolve("a", resolver, loop))
    }
    #expect(answers.last == "none")
  }

  @Test("connections and table files together stay within the limit of open files")
  func shares() {
    for limit in [128, 256, 1_024, 4_096, 16_000] {
      for links in [0, 4, 8] {
        let files = OpenFileQuotas(limit: limit)
        let shares = InboundConnectionQuotas(room: files.connections, links: links, TransportOptions())
        let connections = shares.clients + shares.peers + shares.reserve + links
        #expect(connections + 4 * (files.tables ?? limit) + 40 <= limit && shares.peers > links)
      }
    }
    let packaged = OpenFileQuotas(limit: 65_536).connections
    #expect(InboundConnectionQuotas(room: packaged, links: 126, TransportOptions()).clients == 10_000)
  }
}
