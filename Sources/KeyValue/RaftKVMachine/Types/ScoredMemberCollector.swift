import RaftCore

import struct RaftSystem.ByteArrayBuilder
import struct RaftSystem.ByteBuffer

/// A list that takes the members which a command reads from a sorted set.
protocol ScoredMemberCollector: SortedIndexReadCollector {
  mutating func add(_ member: BorrowedBytes, score: Double)
}

extension [ScoredMember]: ScoredMemberCollector {
  mutating func add(_ member: BorrowedBytes, score: Double) { append(ScoredMember(member.array, score)) }
}

/// Members that are only read for a reply. They share one array.
struct ScoredMemberReplyBuffer: ScoredMemberCollector {
  private var bytes = ByteBuffer()
  private var rows: [(start: Int, count: Int, score: Double)] = []

  var count: Int { rows.count }

  mutating func reserveCapacity(_ count: Int) {
    rows.reserveCapacity(count)
    bytes.append(upTo: 24 * count) { _ in }
  }

  mutating func reverse() { rows.reverse() }

  mutating func add(at place: BorrowedBytes, _ mark: Bytes) {
    add(place.part(from: 8), score: ScoredMember.score(at: place, mark))
  }

  mutating func add(_ member: BorrowedBytes, score: Double) {
    rows.append((bytes.count, member.count, score))
    bytes.append(upTo: member.count) { $0.append(string: member) }
  }

  func reply(hasScores: Bool, mayBeFlat: Bool, by rules: Rules, _ meter: inout WorkMeter) throws(CommandError)
    -> Reply
  {
    for row in rows where hasScores { try meter.charge(score: row.score) }
    var list = ReplyListBuilder(hasScores ? .pairs : .array, mayBeFlat: mayBeFlat)
    list.expect(items: rows.count * (hasScores ? 3 : 1), bytes: bytes.count)
    bytes.withMemory { memory in
      for row in rows {
        list.add(BorrowedBytes(memory).part(from: row.start, upTo: row.count))
        if hasScores { list.add(score: row.score, by: rules) }
      }
    }
    return list.finish()
  }
}
