import Foundation
import Testing

@testable import RaftSmokeTests

extension EndToEnd {
  @Suite("Backups with strict buckets, profiles and proxies")
  struct ObjectStoreTests {
    @Test("work as they do with AWS's own tools")
    func rules() throws {
      let folder = BuiltProduct.packageDirectory
      let process = try ChildProcess(
        "python3", [folder.appendingPathComponent("Tests/EndToEndTests/Programs/store_rules.py").path],
        environment: [
          "RAFTNODE": try BuiltProduct.path("raftnode"),
          "PYTHONPATH": folder.appendingPathComponent("Tests/Tools").path,
        ])
      #expect(try process.awaitEnd(within: 300) == .exited(0), "\(process.errors)")
    }

    @Test("restore to a mount point, whose lost+found and parent are out of reach")
    func mountPoint() throws { try ProvidedVolumeTests.run("mount_point") }
  }

  @Suite("Volumes and buckets as operators provide them", .tags(.heavy))
  struct ProvidedVolumeTests {
    @Test("an idle node returns the disk space of removed keys within a minute")
    func idleDisk() throws { try Self.run("idle_disk") }

    @Test(
      "MinIO takes backups with the documented permissions",
      .enabled(if: Interpreter.isInstalled("minio"), "there is no minio; conda-forge has it as minio-server"))
    func minio() throws { try Self.run("minio") }

    static func run(_ scenario: String) throws {
      let folder = BuiltProduct.packageDirectory.path
      let process = try ChildProcess(
        "python3",
        [
          "\(folder)/Tests/EndToEndTests/Programs/volume_rules.py", try BuiltProduct.path("raftnode"),
          scenario,
        ],
        environment: ["PYTHONPATH": "\(folder)/Tests/Tools"])
      #expect(try process.awaitEnd(within: 300) == .exited(0), "\(process.errors)")
    }
  }
}
