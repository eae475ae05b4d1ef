import Foundation
import Testing

@testable import RaftStore

@Suite("The marker of a node without syncing")
struct UnsyncedWritesMarkerFileTests {
  @Test("distinguishes a machine crash from a process crash")
  func boots() throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "unsynced-\(UUID().uuidString)").path
    try FileManager.default.createDirectory(atPath: folder, withIntermediateDirectories: true)
    defer { try? FileManager.default.removeItem(atPath: folder) }
    #expect(try !UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "a").hasLostWrites)
    #expect(try !UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "a").hasLostWrites)
    // The machine crashes. The marker remembers this until the log has caught up, however often the process
    // restarts.
    #expect(try UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "b").hasLostWrites)
    try UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "b").close()
    let later = try UnsyncedWritesMarkerFile(in: folder, isSynced: true, boot: "c")
    #expect(later.hasLostWrites)
    try later.renew()
    #expect(try !UnsyncedWritesMarkerFile(in: folder, isSynced: true, boot: "d").hasLostWrites)
    // After a clean shutdown, there is no doubt about the data.
    try UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "d").close()
    #expect(try !UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "e").hasLostWrites)
    // If the system hides the id of its boot, any crash may have been that of the machine.
    let hidden = { UnsyncedWritesMarkerFile.presentBoot(nil) }
    #expect(!UnsyncedWritesMarkerFile.presentBoot().hasPrefix("unknown"))
    try UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: "e").close()
    #expect(try !UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: hidden()).hasLostWrites)
    #expect(try UnsyncedWritesMarkerFile(in: folder, isSynced: false, boot: hidden()).hasLostWrites)
  }
}
