import Foundation
import RaftCore
import RaftStore
import RaftTestSupport
import Testing

@testable import class RaftStore.VolumeDirectory

@Suite("The folder of a node")
struct VolumeTests {
  private func reason(_ path: String) -> String {
    do {
      _ = try Volume.open(VolumeOptions(path: path))
      return "it was opened"
    } catch {
      return "\(error)"
    }
  }

  @Test("is created, along with its parent folders, and can be reopened")
  func made() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let path = folder.path + "/a/b/volume"
    for _ in 0..<2 {
      let store = try Volume.open(VolumeOptions(path: path))
      #expect(store.keepsLogBehindSnapshot)
    }
    let text = try String(contentsOfFile: path + "/VOLUME", encoding: .utf8)
    #expect(text == "raftnode volume, format 3\n")
    let attributes = try FileManager.default.attributesOfItem(atPath: path)
    #expect(attributes[.posixPermissions] as? Int == 0o700)
  }

  @Test("belongs to one process at a time, which the error names")
  func locked() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let first = try Volume.open(VolumeOptions(path: folder.path + "/volume"))
    let reason = reason(folder.path + "/volume")
    #expect(reason.contains("is in use by process \(ProcessInfo.processInfo.processIdentifier)"), "\(reason)")
    #expect(first.keepsLogBehindSnapshot)
  }

  @Test("is rejected if it contains something else")
  func foreign() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    try "important".write(toFile: folder.path + "/letter.txt", atomically: true, encoding: .utf8)
    let reason = reason(folder.path)
    #expect(reason.contains("contains 'letter.txt'"), "\(reason)")
    #expect(!FileManager.default.fileExists(atPath: folder.path + "/consensus"))
  }

  @Test("is rejected if a file that it writes is a link", arguments: ["LOCK", "SYNCED", "VOLUME.new"])
  func links(_ name: String) throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let (path, victim) = (folder.path + "/volume", folder.path + "/victim")
    try FileManager.default.createDirectory(atPath: path, withIntermediateDirectories: true)
    try "precious".write(toFile: victim, atomically: true, encoding: .utf8)
    try FileManager.default.createSymbolicLink(atPath: "\(path)/\(name)", withDestinationPath: victim)
    let reason = reason(path)
    #expect(reason.contains("\(path)/\(name) is a link"), "\(reason)")
    #expect(try String(contentsOfFile: victim, encoding: .utf8) == "precious")
  }

  @Test("hides its databases from other users, even in a folder that they can read")
  func privacy() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let path = folder.path + "/volume"
    try FileManager.default.createDirectory(
      atPath: path + "/consensus", withIntermediateDirectories: true, attributes: [.posixPermissions: 0o755])
    try "raftnode volume, format 1\n".write(toFile: path + "/VOLUME", atomically: true, encoding: .utf8)
    _ = try Volume.open(VolumeOptions(path: path))
    for name in ["consensus", "snapshots"] {
      let attributes = try FileManager.default.attributesOfItem(atPath: "\(path)/\(name)")
      #expect(attributes[.posixPermissions] as? Int == 0o700)
    }
  }

  @Test("is rejected if its format is unknown to this version, or its marker is damaged")
  func formats() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let path = folder.path + "/volume"
    _ = try Volume.open(VolumeOptions(path: path))
    try "raftnode volume, format 4\n".write(toFile: path + "/VOLUME", atomically: true, encoding: .utf8)
    #expect(reason(path).contains("is of format 4, and this version reads formats 1 to 3"))
    try "something\n".write(toFile: path + "/VOLUME", atomically: true, encoding: .utf8)
    #expect(reason(path).contains("VOLUME is invalid"))
  }

  @Test("is rejected on a file system without hard links, but only if it is new")
  func hardLinks() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let path = folder.path + "/volume"
    func outcome(ifLinkGives number: Int32) -> String {
      do {
        _ = try VolumeDirectory(at: path, needsLinks: true, makeLink: { _, _ in number })
        return "it was opened"
      } catch {
        return "\(error)"
      }
    }
    let refusal = outcome(ifLinkGives: EPERM)
    #expect(refusal.contains("the file system of \(path) does not support hard links"), "\(refusal)")
    #expect(try FileManager.default.contentsOfDirectory(atPath: path) == ["LOCK"])
    #expect(outcome(ifLinkGives: ENOSPC) == "it was opened")
    #expect(outcome(ifLinkGives: EPERM) == "it was opened")

    _ = try VolumeDirectory(at: folder.path + "/other", needsLinks: true)
    let names = try FileManager.default.contentsOfDirectory(atPath: folder.path + "/other")
    #expect(names.sorted() == ["LOCK", "VOLUME"])
  }

  @Test("is rejected if it is a file")
  func file() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    try "x".write(toFile: folder.path + "/file", atomically: true, encoding: .utf8)
    #expect(reason(folder.path + "/file").contains("is not a directory"))
    #expect(reason(folder.path + "/file/volume").contains("cannot be created"))
  }

  @Test("stores the node's identity")
  func identity() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let options = VolumeOptions(path: folder.path + "/volume")
    let known = NodeIdentity(
      node: NodeID(7), cluster: ClusterID(9), address: "n7:7000", isJoining: true)
    do {
      var store = try Volume.open(options)
      #expect(try store.identity() == nil)
      try store.setIdentity(known)
    }
    #expect(try Volume.open(options).identity() == known)
  }

  /// By default, the write-ahead log is read up to its first damage, and everything after it would be lost
  /// silently.
  @Test("a flipped byte anywhere in the write-ahead log is noticed, whatever stands behind it (scenario 63)")
  func damagedLog() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let path = folder.path + "/volume"
    do {
      var node = try WritingNode(Volume.open(.withDatabases(path)))
      try node.perform(.found)
      for number in 0..<5 {
        try node.perform(
          .append(4, after: entryID(number == 0 ? 1 : 2, UInt64(1 + 4 * number)), term: 2, commit: 1))
      }
    }
    let files = try FileManager.default.contentsOfDirectory(atPath: path + "/consensus")
    let name = try #require(files.filter { $0.hasSuffix(".log") }.max())
    let log = try Data(contentsOf: URL(filePath: path + "/consensus/" + name))
    #expect(log.count > 500)
    for position in stride(from: 3, to: log.count, by: 37) {
      let copy = folder.path + "/copy-\(position)"
      try FileManager.default.copyItem(atPath: path, toPath: copy)
      defer { try? FileManager.default.removeItem(atPath: copy) }
      var damaged = log
      damaged[position] ^= 0x10
      try damaged.write(to: URL(filePath: copy + "/consensus/" + name))
      do {
        var store = try Volume.open(.withDatabases(copy))
        let state = try #require(try store.recover(), "the log is gone, unnoticed, by byte \(position)")
        #expect(state.entries.count == 21, "a shorter log is taken for whole, by byte \(position)")
      } catch StoreError.corrupt(let reason) {
        #expect(!reason.isEmpty)
      } catch StoreError.failed(let reason) {
        #expect(!reason.isEmpty)
      }
    }
  }

  /// A volume with the log before and after the second of two writes, so that a test can undo the second.
  private func writtenTwice(in folder: String) throws -> (
    path: String, log: String, before: Data, after: Data
  ) {
    let path = folder + "/volume"
    func log() throws -> String {
      let files = try FileManager.default.contentsOfDirectory(atPath: path + "/consensus")
      return path + "/consensus/" + (try #require(files.filter { $0.hasSuffix(".log") }.max()))
    }
    var node = try WritingNode(Volume.open(.withDatabases(path)))
    try node.perform(.found, .append(4, after: entryID(1, 1), term: 2, commit: 1))
    let before = try Data(contentsOf: URL(filePath: log()))
    try node.perform(.append(4, after: entryID(2, 5), term: 2, commit: 1))
    return (path, try log(), before, try Data(contentsOf: URL(filePath: log())))
  }

  @Test("a write that a power failure truncated is dropped, whether zeros or nothing follow", .tags(.slow))
  func tornEnds() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let (path, log, before, after) = try writtenTwice(in: folder.path)
    // The write wasn't synced yet.
    try FileManager.default.removeItem(atPath: path + "/SYNCED")
    for length in stride(from: before.count + 1, to: after.count, by: 11) {
      for zeros in [0, after.count - length, 5_000] {
        try (after[..<length] + Data(repeating: 0, count: zeros)).write(to: URL(filePath: log))
        let copy = folder.path + "/copy"
        try FileManager.default.copyItem(atPath: path, toPath: copy)
        defer { try? FileManager.default.removeItem(atPath: copy) }
        var store = try Volume.open(.withDatabases(copy))
        let state = try #require(try store.recover())
        // If only zeros are missing, the write is complete.
        #expect([5, 9].contains(state.entries.count), "cut at \(length) of \(after.count), \(zeros) zeros")
      }
    }
  }

  @Test("a table file that lacks its last bytes is named", arguments: [1, 5, 300])
  func cutTable(_ missing: Int) throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let path = try writtenTwice(in: folder.path).path
    // Opening moves the log into a table.
    _ = try Volume.open(.withDatabases(path))
    let names = try FileManager.default.contentsOfDirectory(atPath: path + "/consensus")
    let table = URL(filePath: path + "/consensus/" + (try #require(names.first { $0.hasSuffix(".sst") })))
    try Data(contentsOf: table).dropLast(missing).write(to: table)
    #expect(reason(path).contains(table.path))
  }

  @Test("a log that was truncated after a sync is rejected by name, and opens once it is complete again")
  func cutLog() throws {
    let folder = try TestDirectory()
    defer { withExtendedLifetime(folder) {} }
    let (path, log, before, after) = try writtenTwice(in: folder.path)
    for cut in [before, after.dropLast(5), after.dropLast(40) + Data(count: 40)] {
      try cut.write(to: URL(filePath: log))
      let reason = reason(path)
      #expect(reason.hasPrefix(log), "\(reason)")
      #expect(reason.contains("the last 1 of 3 writes to the log are gone, though they were synced"))
    }
    try FileManager.default.removeItem(atPath: log)
    #expect(reason(path).contains("consensus/*.log is missing"))
    try after.write(to: URL(filePath: log))
    var store = try Volume.open(.withDatabases(path))
    #expect(try store.recover()?.entries.count == 9)
  }
}
