import Foundation
import RaftTestSupport
import Testing

extension EndToEnd {
  @Suite("Files of released versions", .tags(.slow))
  struct RecordedFileTests {
    @Test(
      "open with all of their data, also that of entries that are only in the log",
      arguments: [
        "0.10.0/volume", "0.10.0/volume-log", "0.10.0/snapshot", "0.10.0/backup", "0.10.0/stored-log",
      ])
    func reopen(_ name: String) throws {
      let root = BuiltProduct.packageDirectory.path
      let script = try ChildProcess(
        "python3",
        [
          "\(root)/Tests/Tools/reopen.py", try BuiltProduct.path("raftnode"),
          "\(root)/Tests/Recorded/\(name).tar.gz",
        ])
      #expect(try script.awaitEnd(within: 300) == .exited(0), "\(script.errors)")
    }

    @Test(
      "also those of the earlier releases", .long,
      arguments: [
        "0.2.0/volume", "0.2.0/snapshot", "0.3.0/volume", "0.3.0/snapshot", "0.3.0/backup", "0.4.0/volume",
        "0.4.0/snapshot", "0.4.0/backup", "0.5.0/volume", "0.5.0/snapshot", "0.5.0/backup",
        "0.5.0/stored-log", "0.6.0/volume", "0.6.0/snapshot", "0.6.0/backup", "0.6.0/stored-log",
        "0.7.0/volume", "0.7.0/snapshot", "0.7.0/backup", "0.7.0/stored-log", "0.8.0/volume",
        "0.8.0/snapshot", "0.8.0/backup", "0.8.0/stored-log", "0.9.0/volume", "0.9.0/snapshot",
        "0.9.0/backup", "0.9.0/stored-log",
      ])
    func reopenEarlier(_ name: String) throws { try reopen(name) }
  }
}
