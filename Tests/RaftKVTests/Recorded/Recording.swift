import Foundation
import RaftCore
import RaftDigest
import RaftKV
import RaftServer
import Testing

@testable import RaftKVMachine

/// A log that a released executable wrote, with its replies and digests of its state.
/// `Tests/Tools/recording/recorder.py` describes the format.
struct Recording: Sendable, CustomTestStringConvertible {
  let version: String
  let name: String

  private static let folder = URL(filePath: #filePath).deletingLastPathComponent().deletingLastPathComponent()
    .deletingLastPathComponent().appending(path: "Recorded")
  private static let suffix = ".entries.gz"

  /// The recordings of one version, in alphabetical order.
  static func all(of version: String) -> [Recording] {
    let names =
      (try? FileManager.default.contentsOfDirectory(atPath: folder.appending(path: version).path)) ?? []
    return names.filter { $0.hasSuffix(suffix) }.sorted().map {
      Recording(version: version, name: String($0.dropLast(suffix.count)))
    }
  }

  var testDescription: String { "\(version)/\(name)" }

  enum Record {
    case entry(Entry<Bytes>)
    /// The replies to the entry's next request, in a version of RESP.
    case replies(Bytes, version: Int)
    /// The first words that describe the outcome of the next request.
    case outcome(String)
    /// A request of the node itself, which no client got a reply to.
    case unanswered
    /// The SHA-256 of a snapshot without its first bytes.
    case state(skipping: Int, digest: Bytes)
  }

  func records() throws -> [Record] {
    var reader = ByteReader(try Self.gzip("-dc", file(Self.suffix).path))
    var records: [Record] = []
    while reader.remaining > 0 {
      let mark = Unicode.Scalar(try reader.readUInt8())
      let content = try reader.readBytes()
      switch mark {
      case "E": records.append(.entry(try Self.entry(content)))
      case "2", "3": records.append(.replies(content, version: mark == "2" ? 2 : 3))
      case "O": records.append(.outcome(String(decoding: content, as: UTF8.self)))
      case "-": records.append(.unanswered)
      case "S": records.append(.state(skipping: Int(content[0]), digest: Bytes(content[1...])))
      default: throw MalformedBytes("a record with the mark \(mark)", offset: reader.offset)
      }
    }
    return records
  }

  private func file(_ suffix: String) -> URL { Self.folder.appending(path: testDescription + suffix) }

  @discardableResult
  private static func gzip(_ arguments: String...) throws -> Bytes {
    let (process, output) = (Process(), Pipe())
    process.executableURL = URL(filePath: "/usr/bin/env")
    process.arguments = ["gzip"] + arguments
    process.standardOutput = output
    try process.run()
    let content = try output.fileHandleForReading.readToEnd() ?? Data()
    process.waitUntilExit()
    try #require(process.terminationStatus == 0, "gzip fails with \(arguments)")
    return Bytes(content)
  }

  private static func entry(_ bytes: Bytes) throws -> Entry<Bytes> {
    var reader = ByteReader(bytes)
    let id = try EntryID(from: &reader)
    let size = try reader.readUInt32()
    switch try reader.readUInt8() {
    case 0: return Entry(id: id, content: .empty, bytes: size)
    case 1: return Entry(id: id, content: .configuration(try Configuration(from: &reader)), bytes: size)
    default: return Entry(id: id, content: .payload(try reader.readBytes()), bytes: size)
    }
  }

  /// Applies the log to an empty machine, and returns the first difference from the release; nil if there is none.
  func firstDifference() throws -> String? {
    var applier = Applier(KeyValueMachine(), options: ReplicaOptions())
    var effects: ArraySlice<Applier<KeyValueMachine>.Effect> = []
    var (payload, digests, charges) = (Bytes(), 0, [String]())
    for record in try records() {
      var difference: String?
      switch record {
      case .entry(let entry):
        try #require(effects.isEmpty, "every request has a record")
        if case .payload(let bytes) = entry.content { payload = bytes }
        try applier.begin(entry)
        while !applier.isBetweenEntries, let step = try applier.next() {
          effects.append(try Self.unbundled(step.effect, in: payload))
          let counters = applier.machine.keyspace.meter.counters.map(String.init)
          charges.append("entry \(entry.id.index.rawValue): " + counters.joined(separator: " "))
        }
      case .replies(let recorded, let version):
        let replies = try Answers.replies(in: effects.popFirst(), version: version)
        if replies != recorded { difference = Self.contrast(replies, recorded) }
      case .outcome(let recorded):
        let words = try Answers.words(for: effects.popFirst())
        if !(words + " ").hasPrefix(recorded + " ") { difference = "is '\(words)', and was '\(recorded)'" }
      case .unanswered: _ = effects.popFirst()
      case .state(let skipped, let digest):
        digests += 1
        if SHA256Digest.of(Bytes(applier.snapshot()[skipped...])) != digest {
          return "the state after entry \(applier.last) has other bytes"
        }
      }
      if let difference {
        let request = try Self.calls(in: payload).prefix(3).map { call in
          call.arguments.prefix(8).map { Self.shown($0.prefix(80)) }.joined(separator: " ")
        }
        return "the answer to entry \(applier.last) \(difference); its first commands are \(request)"
      }
    }
    return digests > 0 ? try firstDifference(in: charges) : "the recording has no digest"
  }

  /// Compares the counters of the meter after each request. From level 6 on, no reply shows them, so the release's own
  /// code has written them down, in a run of this test with `RECORD_CHARGES=VERSION`.
  private func firstDifference(in charges: [String]) throws -> String? {
    guard !["0.2.0", "0.3.0"].contains(version) else { return nil }
    let path = file(".charges.gz").path
    if ProcessInfo.processInfo.environment["RECORD_CHARGES"] == version,
      !FileManager.default.fileExists(atPath: path)
    {
      try Data((charges.joined(separator: "\n") + "\n").utf8).write(to: file(".charges"))
      try Self.gzip("-9n", file(".charges").path)
    }
    let recorded = try Self.gzip("-dc", path).split(separator: 0x0A).map {
      String(decoding: $0, as: UTF8.self)
    }
    guard recorded.count == charges.count else {
      return "\(charges.count) requests, and \(recorded.count) charges"
    }
    return zip(charges, recorded).first { $0 != $1 }.map {
      "the meter's counters are '\($0)', and were '\($1)'"
    }
  }

  /// Replaces the reply to each bundle by those to its commands, as the client got them.
  private static func unbundled(_ effect: Answers.Effect, in payload: Bytes) throws -> Answers.Effect {
    guard case .outcome(.replies(let replies)) = effect, replies.count > 2_000 else { return effect }
    let pairs = zip(try calls(in: payload).drop { $0.isReserved && !$0.isBundle }, replies)
    return .outcome(
      .replies(
        pairs.flatMap { call, reply in
          PackedCallBatch(call).map { PackedCallBatch.replies(in: reply, count: $0.count) } ?? [reply]
        }))
  }

  /// Returns the Redis commands in the payload of an entry.
  static func calls(in payload: Bytes) throws -> [KeyValueCall] {
    var (batch, calls) = (try WriteBatchReader(payload), [KeyValueCall]())
    while var operation = try batch.next() {
      guard operation.kind == .command else { continue }
      var command = try KeyValueCommand(from: &operation.command)
      if case .by(_, let inner) = command { command = inner }
      if case .run(let found, _) = command { calls += found }
    }
    return calls
  }

  private static func contrast(_ replies: Bytes, _ recorded: Bytes) -> String {
    let start = max(zip(replies, recorded).prefix { $0 == $1 }.reduce(-20) { count, _ in count + 1 }, 0)
    return "has from byte \(start) on '\(shown(replies[start...].prefix(120)))', "
      + "and had '\(shown(recorded[start...].prefix(120)))'"
  }

  private static func shown(_ bytes: ArraySlice<UInt8>) -> String {
    String(decoding: bytes.map { $0 < 0x20 ? 0x20 : $0 }, as: UTF8.self)
  }
}
