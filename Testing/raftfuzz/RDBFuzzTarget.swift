import RaftCore
import RaftRDB
import RaftTwin

/// The reader of Redis's files and dumps. The result must not depend on how the bytes arrive.
struct RDBFuzzTarget: FuzzTarget {
  static var ownSeeds: [Bytes] { [] }

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    let whole = Bytes(pieces.joined())
    // The inputs are the parts between a file's header and its end. A checksum of 0 is always right.
    let parts =
      [Bytes((whole.count % 8 == 0 ? "VALKEY080" : "REDIS0012").utf8)] + pieces + [
        [0xFF], Bytes(repeating: 0, count: 8),
      ]
    guard read(parts) == read([Bytes(parts.joined())]) else {
      throw FuzzFailure(reason: "the result depends on the pieces")
    }
    _ = try? RDBDump(RDBDump.sealed(whole + [12, 0]), workMax: 1 << 20)?.read { _ in }
  }

  private func read(_ pieces: [Bytes]) -> [RDBEvent?] {
    var (rest, events) = (pieces.filter { !$0.isEmpty }[...], [RDBEvent?]())
    var commands: RDBToCommandConverter?
    do {
      try RDBFileReader.read(RDBInput { rest.popFirst() ?? [] }) { event in
        events.append(event)
        switch event {
        case .key(let key, let kind, let expiry):
          commands = RDBToCommandConverter(key: key.name, kind, expiry: expiry, now: 1) { _ in }
        case .item(let item): try commands?.take(item)
        case .end: try commands?.finish()
        case .library: break
        }
      }
    } catch {
      events.append(nil)
    }
    return events
  }
}
