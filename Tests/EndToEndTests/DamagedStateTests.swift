import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("A damaged state never passes for a smaller one", .tags(.heavy))
  struct DamagedStateTests {
    /// Enough values of 100 kB for a level of several files.
    private static let keys = 1_800

    private func fill(_ node: NodeProcess) throws {
      var random = SeededRandom(seed: 1)
      let value = (0..<12_500).flatMap { _ in withUnsafeBytes(of: random.next()) { [UInt8]($0) } }
      let client = try node.connect()
      for number in 0..<Self.keys {
        let key = "key-\(10_000 + number * 7 % Self.keys)"
        try client.send(Array("*3\r\n$3\r\nSET\r\n$9\r\n\(key)\r\n$100000\r\n".utf8) + value + [13, 10])
        try #require(try client.receiveLine()?.hasPrefix("+OK") == true)
      }
    }

    /// The number of keys that a scan finds, or nil if it fails.
    private func scannedKeys(of node: NodeProcess) -> Int? {
      var (count, cursor) = (0, "")
      while let page = try? node.ask(#"{"type":"scan","values":false\#(cursor)}"#).fields,
        let keys = page["data"] as? [Any]
      {
        count += keys.count
        guard let next = page["cursor"] as? String else { return count }
        cursor = #","cursor":"\#(next)""#
      }
      return nil
    }

    /// Replaces a directory with a copy of another, in which one bit of a file is flipped.
    private func damage(_ name: String, of original: String, as volume: String) throws {
      try FileManager.default.removeItem(atPath: volume)
      try FileManager.default.copyItem(atPath: original, toPath: volume)
      let file = URL(filePath: "\(volume)/data-1/\(name)")
      var bytes = try Data(contentsOf: file)
      bytes[20] ^= 1
      try bytes.write(to: file)
    }

    /// Starts the node, and waits until it serves or has found the damage.
    private func restart(_ node: NodeProcess) throws {
      try node.startAgain()
      try eventually("the node serves or has ended") {
        !node.isAlive || (try? node.ask(#"{"type":"get","key":"a"}"#))?.isSuccess == true
      }
    }

    private func expectStop(of node: NodeProcess) throws {
      #expect(try node.process.awaitEnd() == .exited(74))
      #expect(node.log.contains("member replace"), "\(node.log)")
    }

    @Test(
      "with a bit flipped in the first block of each file, check, snapshot save and a scan fail or miss nothing"
    )
    func firstBlocks() async throws {
      let scratch = try TemporaryDirectory()
      defer { scratch.remove() }
      try await withNode(store: .database) { node in
        let (volume, original) = (try #require(node.volume), scratch.path + "/original")
        try fill(node)
        try node.end(by: SIGTERM)
        try FileManager.default.copyItem(atPath: volume, toPath: original)
        let names = try FileManager.default.contentsOfDirectory(atPath: original + "/data-1")
          .filter { $0.hasSuffix(".sst") }
        #expect(names.count > 1)
        for name in names.sorted() {
          try damage(name, of: original, as: volume)
          let check = try VolumeCommandTests.run(["check", volume])
          #expect(check.end == .exited(1) && check.output.contains(name), "\(check.output)")

          try restart(node)
          let file = "\(scratch.path)/\(name).snapshot"
          let save = try VolumeCommandTests.run(["snapshot", "save", file, "--ip", node.address])
          try #require(save.end != .exited(0), "with \(name) damaged: \(save.output)")
          #expect(!FileManager.default.fileExists(atPath: file))
          #expect(save.errors.contains(/stopping|refused|closed/), "\(save.errors)")
          try expectStop(of: node)

          try damage(name, of: original, as: volume)
          try restart(node)
          if let count = scannedKeys(of: node) {
            #expect(count == Self.keys, "with \(name) damaged")
            try node.end(by: SIGKILL)
          } else {
            try expectStop(of: node)
          }
        }
      }
    }
  }
}
