import Foundation
import RaftCore
import RaftServer
import Synchronization

/// A sum in a file, with a planted fault if wanted.
final class FileCounter: DurableStateMachine {
  enum Flaw: CaseIterable {
    case writesDataEarly, writesRecordsEarly, syncsNothing, freezesLate, keepsRemovedRecords, restoresNothing
    case dependsOnBatches
  }

  struct DiskFull: Error {}
  struct Bug: Error {}

  /// The command that it can never apply.
  static let fatalAmount = Int.min

  private struct Contents {
    var sum = 0
    var records: [Bytes: Bytes] = [:]
  }

  private let path: String
  private let flaw: Flaw?
  private let sumMax: Int
  private let state: Mutex<(open: Contents, committed: Contents)>

  /// Opens a counter that can't commit a sum above `sumMax`.
  init(in folder: String, flaw: Flaw? = nil, sumMax: Int = .max) throws {
    var found = Contents()
    if let data = FileManager.default.contents(atPath: folder + "/sum") {
      var reader = ByteReader(Bytes(data))
      found.sum = try Int(from: &reader)
      while reader.remaining > 0 {
        let key = try reader.readBytes()
        found.records[key] = try reader.readBytes()
      }
    }
    state = Mutex((found, found))
    (path, self.flaw, self.sumMax) = (folder + "/sum", flaw, sumMax)
  }

  private func write(_ sum: Int, _ records: [Bytes: Bytes]) throws {
    var writer = ByteWriter()
    sum.encode(into: &writer)
    for (key, value) in records {
      writer.write(key)
      writer.write(value)
    }
    // Foundation would sync each write.
    unlink(path)
    guard let file = fopen(path, "w") else { throw DiskFull() }
    fwrite(writer.bytes, 1, writer.count, file)
    fclose(file)
  }

  func records() -> [(key: Bytes, value: Bytes)] { state.withLock { Array($0.committed.records) } }

  func begin() {}

  func apply(_ amount: Int, at context: ApplyContext) throws -> Int {
    guard amount != Self.fatalAmount else { throw Bug() }
    return try state.withLock {
      $0.open.sum = (flaw == .dependsOnBatches ? $0.committed : $0.open).sum + amount
      if flaw == .writesDataEarly { try write($0.open.sum, $0.committed.records) }
      return $0.open.sum
    }
  }

  func setRecord(_ value: Bytes?, for key: Bytes) throws {
    try state.withLock {
      if value != nil || flaw != .keepsRemovedRecords { $0.open.records[key] = value }
      if flaw == .writesRecordsEarly { try write($0.committed.sum, $0.open.records) }
    }
  }

  func commit() throws {
    try state.withLock {
      guard $0.open.sum <= sumMax else { throw DiskFull() }
      if flaw != .syncsNothing { try write($0.open.sum, $0.open.records) }
      $0.committed = $0.open
    }
  }

  func sync() {}

  func read(_ query: Void) -> Int { state.withLock { $0.committed.sum } }

  func freeze() -> @Sendable ((Bytes) throws -> Void) throws -> Void {
    { [self, sum = read(())] write in try write((flaw == .freezesLate ? read(()) : sum).encoded()) }
  }

  func restore(from next: () throws -> Bytes?) throws {
    let sum = try Int(decoding: try next() ?? [])
    if flaw != .restoresNothing { state.withLock { $0.open.sum = sum } }
  }
}
