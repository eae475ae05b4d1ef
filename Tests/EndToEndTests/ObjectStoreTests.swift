import Foundation
import Testing

extension EndToEnd {
  @Suite("Backups with strict buckets, profiles and proxies")
  struct ObjectStoreTests {
    @Test("work as they do with AWS's own tools")
    func rules() throws {
      let folder = BuiltProduct.packageFolder
      let process = try ChildProcess(
        "python3", [folder.appendingPathComponent("Tests/EndToEndTests/Programs/store_rules.py").path],
        environment: [
          "RAFTNODE": try BuiltProduct.path("raftnode"),
          "PYTHONPATH": folder.appendingPathComponent("Scripts").path,
        ])
      #expect(try process.awaitEnd(within: 300) == .exited(0), "\(process.errors)")
    }
  }
}
