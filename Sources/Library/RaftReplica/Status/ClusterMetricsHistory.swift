import DequeModule
import RaftJSON

/// The figures of the whole cluster during the last hour, as one node has heard them.
struct ClusterMetricsHistory {
  /// The figures of a reachable member.
  struct MemberSample {
    var address: String
    var load: ProcessLoad?
    var freeBytes: UInt64?
  }

  /// The sums and maximums of one interval, and its last sizes.
  private struct Point {
    let number: UInt64
    var seconds: UInt64 = 0
    var writes: UInt64 = 0
    var reads: UInt64 = 0
    var writeMicroseconds: UInt64 = 0
    var readMicroseconds: UInt64 = 0
    var dataBytes = 0
    var members: [MemberSample] = []
  }

  static let intervalMilliseconds: UInt64 = 10_000
  static let pointsMax: UInt64 = 360

  private var points: Deque<Point> = []

  /// The members in the latest second.
  var members: [MemberSample] { points.last?.members ?? [] }

  /// Records one second. `now` is in milliseconds of a monotonic clock.
  mutating func record(_ traffic: [ClientTraffic], _ members: [MemberSample], dataBytes: Int, at now: UInt64)
  {
    let number = now / Self.intervalMilliseconds
    var point = points.last?.number == number ? points.removeLast() : Point(number: number)
    while let first = points.first, first.number + Self.pointsMax <= number { points.removeFirst() }
    point.seconds += 1
    for each in traffic {
      point.writes &+= each.writes
      point.reads &+= each.reads
      point.writeMicroseconds = max(point.writeMicroseconds, each.writeMicroseconds ?? 0)
      point.readMicroseconds = max(point.readMicroseconds, each.readMicroseconds ?? 0)
    }
    (point.dataBytes, point.members) = (dataBytes, members)
    points.append(point)
  }

  /// Returns one list for each figure, with the series of the members at `addresses`.
  func json(of addresses: [String], at now: UInt64) -> JSONValue {
    func series(_ figure: (Point) -> JSONValue) -> JSONValue { .array(points.map(figure)) }
    func rate(_ count: UInt64, _ point: Point) -> JSONValue {
      .number("\((10 * Double(count) / Double(point.seconds)).rounded() / 10)")
    }
    let nodes = addresses.map { address in
      let own = points.map { point in point.members.first { $0.address == address } }
      return JSONValue([
        "addr": address, "cpu": own.map { $0?.load?.thousandths },
        "memory": own.map { $0?.load?.residentBytes }, "disk_free": own.map { $0?.freeBytes },
      ])
    }
    return JSONValue([
      "interval_ms": Self.intervalMilliseconds,
      "ago_ms": series { (now - min(now, ($0.number + 1) * Self.intervalMilliseconds)).json },
      "writes": series { rate($0.writes, $0) }, "reads": series { rate($0.reads, $0) },
      "write_us": series { $0.writes == 0 ? .null : $0.writeMicroseconds.json },
      "read_us": series { $0.reads == 0 ? .null : $0.readMicroseconds.json },
      "data_bytes": series { $0.dataBytes.json }, "nodes": nodes,
    ])
  }
}
