import Foundation
import RaftCore
import RaftReplica
import RaftTestSupport
import Testing

@Suite("Reads that take long", .realTime)
struct SlowReadTests {
  /// A number whose reads are slow until it has been written.
  private struct SlowNumber: StateMachine {
    var value = 0

    mutating func apply(_ command: Int, at context: ApplyContext) -> Int {
      value = command
      return value
    }

    func read(_ query: Void) -> Int {
      if value == 0 { usleep(50_000) }
      return value
    }

    func snapshot(into writer: inout SnapshotWriter) { writer.write(value) }
    mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
      value = try reader.read()
    }
  }

  @Test("a write doesn't wait for all of them")
  func writeInBetween() async throws {
    let replica = try await Replica.start(SlowNumber(), at: reservedAddress(), store: .memory())
    try await replica.ready()
    let values = await withTaskGroup(of: Int?.self) { reads in
      for _ in 0..<200 { reads.addTask { try? await replica.read(()) } }
      var values: [Int?] = []
      for await value in reads {
        values.append(value)
        if values.count == 10 { _ = try? await replica.propose(1) }
      }
      return values
    }
    await replica.stop()
    #expect(values.contains(1) && !values.contains(nil))
  }
}
