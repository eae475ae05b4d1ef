import RaftBackup
import RaftCore

/// Objects in memory. Nothing fails or takes time.
final class InMemoryObjectStore: WholeObjectStore {
  var objects: [String: Bytes]

  init(_ objects: [String: Bytes] = [:]) { self.objects = objects }

  func write(_ content: Bytes, as name: String) { objects[name] = content }
  func object(_ name: String) -> Bytes? { objects[name] }
  func delete(_ name: String) { objects[name] = nil }

  func names(below folder: String) -> [String] {
    objects.keys.filter { folder.isEmpty || $0.hasPrefix(folder + "/") }.sorted()
  }

  /// The backups with the start of their runs and their last entries, oldest first.
  var backups: [(name: String, time: Int, last: UInt64)] {
    names(below: "").compactMap { name in
      var head = ByteReader(Bytes((objects[name] ?? []).dropFirst(17).prefix(8)))
      guard let backup = BackupName(name), let last = try? head.readUInt64() else { return nil }
      return (name, Int(backup.seconds) * 1_000, last)
    }
  }

  /// The names of the pieces of the log, oldest first.
  var pieces: [String] { names(below: "").filter { Self.entries(ofSegment: $0) != nil } }

  /// Returns nil if the name isn't that of a segment.
  static func entries(ofSegment name: String) -> ClosedRange<UInt64>? {
    let numbers = name.utf8.dropLast(4).split { "/-".utf8.contains($0) }.compactMap {
      UInt64(String(decoding: $0, as: UTF8.self))
    }
    return name.hasSuffix(".log") && numbers.count == 2 ? numbers[0]...numbers[1] : nil
  }
}

/// A store that reads and writes each object in one step.
protocol WholeObjectStore: BackupStore {
  func write(_ content: Bytes, as name: String) throws(BackupError)
  /// Returns nil if there is no such object.
  func object(_ name: String) throws(BackupError) -> Bytes?
}

extension WholeObjectStore {
  func put(_ content: UnsafeRawBufferPointer, as name: String) throws(BackupError) {
    try write(Bytes(content), as: name)
  }

  func begin(_ name: String) throws(BackupError) -> any BackupObjectWriter {
    throw BackupError("a simulated destination takes no object in parts")
  }

  func length(of name: String) throws(BackupError) -> UInt64? { try object(name).map { UInt64($0.count) } }

  func read(_ name: String, _ take: (Bytes, _ total: UInt64?) throws(BackupError) -> Void) throws(BackupError)
  {
    guard let content = try object(name) else {
      throw BackupError("\(name) does not exist", code: "NoSuchKey", status: 404)
    }
    try take(content, UInt64(content.count))
  }

  func removeRemains(in folder: String, at now: UInt64) {}
}
