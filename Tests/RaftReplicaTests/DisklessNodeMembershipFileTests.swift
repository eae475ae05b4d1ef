import Foundation
import RaftCore
import RaftTestSupport
import RaftTransport
import Testing

@testable import RaftReplica

@Suite("The file of members", .realTime)
struct DisklessNodeMembershipFileTests {
  private let members = ["a:1", "b:1", "c:1"]

  private func note(_ ids: UInt64..., isFresh: Bool = false) throws -> MemoryNodeSavedMembership {
    try #require(
      MemoryNodeSavedMembership(
        FormerClusters(ids: ids.map { ClusterID($0) }, members: members), isFresh: isFresh))
  }

  /// Runs `body` with the path of a file in a directory that doesn't exist yet.
  private func withPath(_ body: (String) async throws -> Void) async throws {
    let folder = FileManager.default.temporaryDirectory.appending(path: "raftnode-test-\(UUID().uuidString)")
    defer { try? FileManager.default.removeItem(at: folder) }
    try await body(folder.appending(path: "data/members-of-a_1").path)
  }

  private func write(_ note: MemoryNodeSavedMembership?, to file: DisklessNodeMembershipFile) async -> String?
  {
    let loop = EventLoop()
    return await withCheckedContinuation { done in
      loop.async { file.write(note, on: loop) { done.resume(returning: $0.map { "\($0)" }) } }
    }
  }

  @Test("returns after a restart what was written, and only its owner can read it")
  func roundTrip() async throws {
    try await withPath { path in
      for note in [try note(9), try note(10, 9), try note(9, isFresh: true)] {
        let file = try DisklessNodeMembershipFile(at: path, for: "a:1")
        #expect(await write(note, to: file) == nil)
        let again = try DisklessNodeMembershipFile(at: path, for: "a:1")
        #expect(again.note == note)
        #expect(!again.isDamaged)
        let attributes = try FileManager.default.attributesOfItem(atPath: path)
        #expect(attributes[.posixPermissions] as? Int == 0o600)
      }
      #expect(await write(nil, to: try DisklessNodeMembershipFile(at: path, for: "a:1")) == nil)
      #expect(!FileManager.default.fileExists(atPath: path))
    }
  }

  @Test("a missing file means nothing; an empty or truncated one is recognized as damaged")
  func damage() async throws {
    try await withPath { path in
      let missing = try DisklessNodeMembershipFile(at: path, for: "a:1")
      #expect(missing.note == nil && !missing.isDamaged)
      #expect(await write(try note(10, 9, isFresh: true), to: missing) == nil)
      let whole = try Data(contentsOf: URL(filePath: path))
      for length in 0..<whole.count {
        try whole.prefix(length).write(to: URL(filePath: path))
        let file = try DisklessNodeMembershipFile(at: path, for: "a:1")
        #expect(file.note == nil && file.isDamaged, "cut off after \(length) bytes")
      }
    }
  }

  @Test("files from version 0.2 can be read")
  func formerVersion() throws {
    let head =
      "# Members of cluster c9 when this was written. Remove this file to have the node found a new cluster.\n"
    let content = try #require(MemoryNodeSavedMembership.read(head + "c:1\nb:1\n", for: "a:1"))
    #expect(content.note == (try note(9)))
    #expect(try #require(MemoryNodeSavedMembership.read(head, for: "a:1")).note == nil, "it was alone")
  }

  @Test("a link in place of the draft is rejected by name, and its target is left alone")
  func link() async throws {
    try await withPath { path in
      let file = try DisklessNodeMembershipFile(at: path, for: "a:1")
      #expect(await write(try note(9), to: file) == nil)
      let victim = path + "-victim"
      try "precious".write(toFile: victim, atomically: true, encoding: .utf8)
      try FileManager.default.createSymbolicLink(atPath: path + ".new", withDestinationPath: victim)
      let failure = await write(try note(10), to: file)
      #expect(failure?.contains("\(path).new is a link") == true, "\(failure ?? "it was written")")
      #expect(try String(contentsOfFile: victim, encoding: .utf8) == "precious")
      #expect(try DisklessNodeMembershipFile(at: path, for: "a:1").note == (try note(9)))
    }
  }
}
