import RaftCore
import RaftServer
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVMachine
@testable import RaftKVMachineSupport

extension Stage {
  /// Sends requests, and checks that each reply contains a text, or equals one after `=`. Lengths are left out.
  func play(_ steps: [(client: Int, line: String, expected: String)]) {
    for (client, line, expected) in steps {
      let lines = ask(client, line).split(separator: "\r\n").filter { $0.first != "$" }
      let found = "=" + lines.joined(separator: " ")
      #expect(expected.first == "=" ? found == expected : found.contains(expected), "\(line): \(found)")
    }
  }
}

@Suite("Caches in clients", .realTime)
struct TrackingTests {
  /// A table with two clients, beside a machine.
  private struct Bench {
    var table: TrackingTable
    var log = MachineLog()

    init(bytesMax: Int = .max) {
      table = TrackingTable(bytesMax: bytesMax)
      for client: UInt64 in [1, 2] { table.set(TrackingOptions(mode: .on), of: client, userPermissions: nil) }
    }

    mutating func read(_ line: String, by client: UInt64) {
      table.beginGroup(of: client, caching: [MachineLog.call(line)])
      table.endGroup(of: client, ignoring: nil)
    }

    mutating func write(_ line: String) {
      log.run(line)
      table.note(log.machine.keyspace.history.events(from: log.revision)) { _ in nil }
    }

    mutating func told() -> [String] {
      table.takeInvalidations().map {
        "\($0.client) \(String(decoding: $0.keys?[0] ?? [0x2A], as: UTF8.self))"
      }
    }
  }

  @Test("a change during a step is told after it, unless only the step itself has made it")
  func steps() {
    var bench = Bench()
    bench.read("GET a", by: 2)
    bench.table.beginGroup(of: 1, caching: [MachineLog.call("MGET a b")])
    bench.write("SET a other")
    bench.write("MSET a own b own")
    var told = [bench.told()]
    bench.table.endGroup(of: 1, ignoring: bench.log.revision)
    told.append(bench.told())
    bench.write("DEL a b")
    told.append(bench.told())
    #expect(told == [["2 a"], ["1 a"], ["1 b"]] && bench.table.bytes == 0)
  }

  @Test("a full table voids the largest cache, and unknown changes void all")
  func voiding() {
    var bench = Bench(bytesMax: 1_500)
    bench.read("MGET a b c d", by: 1)
    bench.read("MGET a e", by: 2)
    var told = [bench.told()]
    bench.write("SET a 1")
    told.append(bench.told())
    bench.table.note(nil) { _ in nil }
    told.append(bench.told())
    #expect(told == [["1 *"], ["2 a"], ["1 *", "2 *"]])
    #expect(bench.table.bytes == 0 && bench.table.keyCount == 0)
  }

  @Test("a redirect ends when its target becomes another user, and a RESP2 client then loses its connection")
  func brokenRedirect() async throws {
    let stage = try await Stage(clients: 3)
    let target = stage.ask(2, "CLIENT ID").filter(\.isNumber)
    stage.play([
      (0, "ACL SETUSER app on nopass ~a* +@all", "=+OK"),
      (1, "CLIENT TRACKING on BCAST REDIRECT \(target)", "=+OK"),
      (2, "HELLO 3 AUTH app x", "proto :3"), (0, "SET secret 1", "=+OK"), (2, "PING", "=+PONG"),
      (0, "INFO", "tracking_clients:0"),
    ])
    await stage.stop()
  }

  @Test("invalidations follow redirects, and show a user only its own keys")
  func userPermissions() async throws {
    let stage = try await Stage(clients: 3)
    let target = stage.ask(2, "CLIENT ID").filter(\.isNumber)
    stage.play([
      (0, "ACL SETUSER app on nopass ~a* db=0 +@all", "=+OK"), (1, "HELLO 3 AUTH app x", "proto :3"),
      (1, "CLIENT TRACKING on REDIRECT \(target)", "-NOPERM"), (2, "HELLO 3 AUTH app x", "proto :3"),
      (1, "CLIENT TRACKING on BCAST NOLOOP REDIRECT \(target)", "=+OK"), (1, "CLIENT INFO", "flags=tB"),
      (1, "SET a0 1", "=+OK"), (0, "MSET a1 1 secret 1", "=+OK"), (0, "COPY a1 a2 DB 1", "=:1"),
      (2, "PING", "=>2 invalidate *1 a1 +PONG"),
      (0, "ACL SETUSER app resetkeys ~b*", "=+OK"), (0, "SET a1 2", "=+OK"),
      (2, "PING", "=>2 invalidate _ +PONG"),
      (0, "CLIENT KILL ID \(target)", "=:1"), (0, "SET b 1", "=+OK"),
      (1, "PING", "=>2 tracking-redir-broken :\(target) +PONG"),
      (1, "CLIENT TRACKINGINFO", "broken_redirect"),
      (0, "CLIENT KILL USER app", "=:1"), (0, "INFO", "tracking_clients:0"), (0, "INFO", "total_prefixes:0"),
    ])
    await stage.stop()
  }
}
