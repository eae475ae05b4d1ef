import Foundation
import RaftCore
import Testing

@testable import RaftReplica

@Suite("The room that the disks have for data")
struct DiskDataCapacityTests {
  @Test("the limits in the manual", arguments: [(200, 44), (10 << 10, 4_565), (1 << 20, 696_789)])
  func sizes(disk: Int, limit: Int) {
    #expect(DiskDataCapacity.dataBytes(fitting: disk << 20, ReplicaOptions()) >> 20 == limit)
    var grown = ReplicaOptions()
    (grown.flushes.earlyBytes, grown.stateBytes) = (grown.stateBytes, 64 << 20)
    #expect(DiskDataCapacity.dataBytes(fitting: disk << 20, grown) >> 20 == limit)
  }

  @Test("files of other programs lower the room after a quarter of an hour, or once the disk is almost full")
  func otherFiles() {
    var room = DiskDataCapacity()
    func measure(free: UInt64, minute: UInt64) -> Int? {
      let space = VolumeSpace(freeBytes: free << 20, bytes: 10 << 30)
      room.measure(space, directoryBytes: 3 << 30, ReplicaOptions(), at: minute * 60_000)
      return room.own.map { $0.current >> 20 }
    }
    let course = [(7_168, 0), (7_100, 20), (1_024, 34), (1_024, 35), (7_168, 36), (100, 37)]
    let rooms = course.map { measure(free: UInt64($0), minute: UInt64($1)) }
    #expect(rooms == [4_565, 4_520, 4_520, 917, 4_565, 704])
    #expect(room.own.map { $0.lasting >> 20 } == 4_565)
    #expect(measure(free: 100, minute: 51) == 704 && room.own?.lasting == room.own?.current)
  }

  @Test("a beat has the lasting room only if that is larger", arguments: [(5, 8), (9, 16)])
  func beat(lasting: Int, length: Int) {
    var writer = ByteWriter()
    DiskDataCapacity.RejectAndEvictLimits(current: 5, lasting: lasting).encode(into: &writer)
    var reader = ByteReader(writer.bytes)
    let size = DiskDataCapacity.RejectAndEvictLimits(from: &reader)
    #expect(writer.bytes.count == length && size?.current == 5 && size?.lasting == lasting)
  }

  @Test(
    "neither a link nor a file that comes or goes counts twice", arguments: [[500, 1_500], [1_500, 500]])
  func countedOnce(free: [UInt64]) throws {
    let files = FileManager.default
    let folder = files.temporaryDirectory.appending(path: UUID().uuidString).path
    try files.createDirectory(atPath: folder + "/copy", withIntermediateDirectories: true)
    defer { try? files.removeItem(atPath: folder) }
    try Data(count: 1_000).write(to: URL(filePath: folder + "/table"))
    try Data(count: 7).write(to: URL(filePath: folder + "/copy/list"))
    try #require(link(folder + "/table", folder + "/copy/table") == 0)
    try #require(symlink(files.temporaryDirectory.path, folder + "/elsewhere") == 0)
    var free = free
    let usage = DirectoryUsage(at: folder) { _ in VolumeSpace(freeBytes: free.removeFirst(), bytes: 10_000) }
    #expect(usage.bytes == 1_007 && usage.space?.freeBytes == 500)
  }

  @Test("the majority of the voters decides, and a member that hasn't told limits nothing")
  func majority() throws {
    let ids = (1...4).map { NodeID(UInt64($0)) }
    let members = ids.map { Member(id: $0, address: "\($0):1", store: .durable) }
    let configuration = try Configuration(members: members, voters: Array(ids[..<3]), learners: [ids[3]])
    var room = DiskDataCapacity()
    var limits: [Int?] = []
    for (number, bytes) in [(0, 10), (3, 5), (1, 500), (2, 300), (0, 0), (2, nil)] as [(Int, Int?)] {
      room.note(bytes.map { .init(current: $0, lasting: 2 * $0) }, of: ids[number], in: configuration)
      limits.append(room.limit?.current)
      #expect(room.limit?.lasting == room.limit.map { 2 * $0.current })
    }
    #expect(limits == [nil, nil, 500, 300, 300, 500])
  }
}
