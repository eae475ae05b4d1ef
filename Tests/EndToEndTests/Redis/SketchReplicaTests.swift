import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Counts and filters on all nodes")
  struct SketchReplicaTests {
    @Test("are the same bytes everywhere, whoever was asked to change them", .tags(.heavy))
    func sameBytes() async throws {
      try await withCluster(of: 3) { cluster in
        let clients = try cluster.nodes.map { try RedisSocket(to: $0.port.number) }
        for number in 0..<600 {
          let client = clients[number % 3]
          try client.ask("PFADD", "count-\(number % 2)", "\(number)", "x\(number / 2)")
          try client.ask("BF.MADD", "filter", "\(number)", "y\(number)")
          try client.ask("BF.ADD", "narrow", "\(number % 40)")
          try client.ask("SETBIT", "bits", "\(number * 37 % 4_096)", "1")
        }
        try clients[1].ask("PFMERGE", "merged", "count-0", "count-1")
        try clients[2].ask("BF.RESERVE", "reserved", "0.001", "1000")
        // The node responds from its own state, because a read waits until it has applied enough.
        for words in [
          ["GET", "merged"], ["GET", "count-0"], ["BF.INFO", "filter"], ["PFCOUNT", "merged"],
        ] {
          let answers = try clients.map { client in
            try client.send(RedisSocket.encoded(words.map { Array($0.utf8) }))
            return try client.reply()
          }
          #expect(Set(answers).count == 1, "\(words)")
        }
        let folder = try TemporaryDirectory()
        defer { folder.remove() }
        // The complete state, byte for byte, at the same log entry.
        let copies = try eventually("copies of all nodes are of the same entry") {
          let copies = try cluster.nodes.map { try Self.copy(of: $0, in: folder) }
          return Set(copies.map(\.lastEntry)).count == 1 ? copies.map(\.state) : nil
        }
        #expect(copies[0].count > 12_304 * 3)
        #expect(copies[0] == copies[1] && copies[1] == copies[2])
      }
    }

    /// A node's state: its log entry and everything except the header, which contains the time, and the
    /// checksum.
    private static func copy(
      of node: NodeProcess, in folder: TemporaryDirectory
    ) throws -> (lastEntry: Data, state: Data) {
      let file = "\(folder.path)/\(UUID().uuidString)"
      let save = try ChildProcess(
        try BuiltProduct.path("raftnode"), ["snapshot", "save", file, "--ip", node.address])
      #expect(try save.awaitEnd() == .exited(0), "\(save.errors)")
      let bytes = try Data(contentsOf: URL(fileURLWithPath: file))
      return (bytes[9..<25], bytes[61..<(bytes.count - 8)])
    }
  }
}
