import Foundation
import RaftCore
import Testing

@testable import RaftRDB

private func bytes(_ text: String) -> Bytes { Bytes(text.utf8) }

/// The contents of a file.
private struct Contents {
  var values: [RDBKey: [RDBValueItem]] = [:]
  var expiries: [RDBKey: UInt64] = [:]
  var libraries: [Bytes] = []

  init(_ file: Bytes, chunkBytes: Int = .max) throws {
    var (rest, events, key) = (file[...], [RDBEvent](), RDBKey([], in: 0))
    let input = RDBInput {
      defer { rest = rest.dropFirst(chunkBytes) }
      return Bytes(rest.prefix(chunkBytes))
    }
    try RDBFileReader.read(input) { events.append($0) }
    for event in events {
      switch event {
      case .library(let text): libraries.append(text)
      case .key(let next, _, let expiry): (key, expiries[next]) = (next, expiry)
      case .item(let item): values[key, default: []].append(item)
      case .end: break
      }
    }
  }

  subscript(name: String, database: UInt64 = 0) -> [RDBValueItem] {
    values[RDBKey(bytes(name), in: database)] ?? []
  }
}

/// `Tests/Tools/record-rdb.py` has made the files.
@Suite("The files of Redis")
struct RDBFileTests {
  private static let farFuture: UInt64 = 4_102_444_800_000

  private func file(_ name: String) throws -> Bytes {
    let folder = URL(fileURLWithPath: #filePath).deletingLastPathComponent()
    return Bytes(try Data(contentsOf: folder.appendingPathComponent("Files/\(name).rdb")))
  }

  /// Returns a file without a checksum.
  private func file(of parts: Bytes) -> Bytes {
    bytes("REDIS0010") + parts + [0xFF] + Bytes(repeating: 0, count: 8)
  }

  @Test(
    "have the same values in all versions", arguments: ["redis-6.2", "redis-7.0", "redis-8.8", "valkey-9.1"])
  func values(_ name: String) throws {
    let found = try Contents(try file(name), chunkBytes: 7)
    let limits = [7, 12, 15, 23, 31, 63].flatMap {
      [Int128(1) << $0 - 1, -(Int128(1) << $0), Int128(1) << $0]
    }
    let numbers = ([0, 12, 13] + limits).map { "\($0)" }
    let texts = [0, 63, 64, 125, 126, 300, 4_095, 4_096, 16_377, 16_378, 16_379].map {
      String(repeating: "x", count: $0)
    }
    for number in numbers { #expect(found["number:\(number)"] == [.string(bytes(number))]) }
    #expect(found["list"] == (numbers + texts + ["007"]).map { .element(bytes($0)) })
    #expect(found["text"] == [.string(bytes(String(repeating: "compress me ", count: 100)))])
    #expect(found.expiries.values.sorted() == [Self.farFuture, Self.farFuture + 1])
    #expect(found["set:31"] == ["-2147483648", "1", "2147483647"].map { .element(bytes($0)) })
    #expect(Set(found["set"]) == Set(["a", "", "5"].map { .element(bytes($0)) }))
    #expect(found["hash"].contains(.field(bytes("2"), bytes("b"), expiry: nil)))
    let scores: [(String, Double)] = [
      ("a", -.infinity), ("7", -7), ("e", .leastNonzeroMagnitude), ("c", 0.1), ("d", 1e300), ("b", .infinity),
    ]
    #expect(found["scores"] == scores.map { .scored(bytes($0), $1) })
    #expect(Set(found["scores:large"]).isSuperset(of: found["scores"]))
    #expect(found["list:large", 3] == (0..<150).map { .element(bytes("\($0)")) })
    #expect(["set:large", "hash:large", "scores:large"].map { found[$0, 3].count } == [151, 151, 150])
    #expect(found.libraries.count == (name == "redis-6.2" ? 0 : 1))
  }

  @Test("have streams with their groups", arguments: ["redis-6.2", "redis-7.0", "redis-8.8", "valkey-9.1"])
  func streams(_ name: String) throws {
    let found = try Contents(try file(name))
    let stream = found["stream", 3]
    #expect(stream.first == .entry(RDBStreamID(1, 200), [bytes("a"), bytes("2")]))
    #expect(stream.contains(.entry(RDBStreamID(62, 201), ["0", "1", "2", "3"].map(bytes))))
    let (deleted, added) = name == "redis-6.2" ? (RDBStreamID.zero, 128) : (RDBStreamID(30, 200), 131)
    #expect(
      stream[128] == .streamState(last: RDBStreamID(1 << 63 + 5, 0), deleted: deleted, added: UInt64(added)))
    func outline(_ items: [RDBValueItem]) -> String {
      items.compactMap {
        switch $0 {
        case .group(let name, _, _), .consumer(let name, _): "\(String(decoding: name, as: UTF8.self)):"
        case .releases: "released:"
        case .pending(let id, _, let count): "\(id.time)-\(id.number)x\(count)"
        default: nil
        }
      }.joined(separator: " ")
    }
    #expect(
      outline(stream)
        == "one: ada: 0-201x1 1-200x1 2-200x1 2-201x1 bob: 1-201x7 idle: two: ada: 0-201x1 1-200x1")
    #expect(outline(found["released", 9]).hasSuffix(name == "redis-8.8" ? " released: 1-1x1" : "ada: 1-1x1"))
  }

  @Test("have the hashes of Redis 8.10 that share their fields, also in dumps")
  func compactHashes() throws {
    func string(_ content: Bytes) -> Bytes { [UInt8(content.count)] + content }
    func listpack(_ elements: Bytes...) -> Bytes {
      let body = elements.flatMap { $0 + [UInt8($0.count)] }
      return string([UInt8(body.count + 7), 0, 0, 0, UInt8(elements.count), 0] + body + [0xFF])
    }
    let (a, b, x) = (string(bytes("a")), string(bytes("b")), string(bytes("x")))
    let (packedValues, values) = (listpack([7], [0x81, 0x78], [5]), x + [0xC0, 5])
    let expected: [RDBValueItem] = [
      .field(bytes("a"), bytes("x"), expiry: nil), .field(bytes("b"), bytes("5"), expiry: nil),
    ]
    let template: Bytes = [242, 7, 2] + a + b
    let packed: Bytes = [30] + a + packedValues
    let plain: Bytes = [32] + b + [7] + values
    let metadata: Bytes = [243, 1, 1, 2, 3, 4, 2, 9, 0]
    let found = try Contents(file(of: template + packed + metadata + plain))
    #expect(found["a"] == expected && found["b"] == expected)
    #expect(throws: RDBError.self) { try Contents(file(of: plain)) }
    let forms: [Bytes] = [[0] + listpack([0x81, 0x61], [0x81, 0x62]), [1, 2] + a + b]
    for fields in forms {
      for (type, rest) in [(UInt8(29), packedValues), (31, values)] {
        var items: [RDBValueItem] = []
        let body: Bytes = [type] + fields + rest
        try RDBDump(RDBDump.sealed(body + [15, 0]))?.read { items.append($0) }
        #expect(items == expected)
      }
    }
  }

  @Test("for earlier servers have the released entries of a dump under an empty name")
  func earlierStreams() throws {
    let (whole, earlier, id) = (RDBWriter(), RDBWriter(), RDBStreamID(1, 1))
    whole.begin(.stream, key: nil, isWholeStream: true)
    var stream = RDBStreamValueWriter(whole)
    let group = RDBStreamValueWriter.Group(
      [7], last: id, read: 1, consumers: [([8], 5, [])], released: [(id, 0, 3)])
    stream.finish(last: id, deleted: id, added: 1, groups: [group])
    earlier.begin(.stream, key: nil)
    try RDBStreamValueWriter.copy(try #require(RDBDump(whole.finishDump())), to: earlier)
    var items: [RDBValueItem] = []
    try RDBDump(earlier.finishDump())?.read { items.append($0) }
    #expect(
      items.suffix(3) == [.consumer([], seen: 0), .pending(id, time: 0, count: 3), .consumer([8], seen: 5)])
  }

  @Test("with an unknown part or type are called newer, not damaged", arguments: [UInt8(241), 40])
  func newer(_ code: UInt8) {
    let error = #expect(throws: RDBError.self) { try Contents(file(of: [code, 1, 0x61])) }
    #expect(error?.description.contains("newer") == true && error?.description.contains("damaged") == false)
  }

  @Test("have the expiry times of fields", arguments: ["redis-8.8", "valkey-9.1"])
  func fieldExpiries(_ name: String) throws {
    let found = try Contents(try file(name))
    for (key, text) in [("fields", "x"), ("fields:large", String(repeating: "x", count: 65))] {
      let expected: Set<RDBValueItem> = [
        .field(bytes("a"), bytes(text), expiry: Self.farFuture),
        .field(bytes("b"), bytes("2"), expiry: Self.farFuture + 5),
        .field(bytes("c"), bytes("3"), expiry: nil),
      ]
      #expect(Set(found[key, 9]) == expected)
    }
  }

  @Test("are rejected if they are truncated, or any byte differs", arguments: ["redis-6.2", "redis-8.8"])
  func damage(_ name: String) throws {
    let whole = try file(name)
    for position in stride(from: 0, to: whole.count, by: 211) {
      #expect(throws: RDBError.truncated) { try Contents(Bytes(whole[..<position])) }
      var changed = whole
      changed[position] ^= UInt8(position % 255 + 1)
      #expect(throws: RDBError.self) { try Contents(changed) }
    }
    #expect(throws: RDBError.self) { try Contents(whole + bytes("*1\r\n$4\r\nPING\r\n")) }
  }

  @Test("may have JSON documents, as text or as CBOR")
  func documents() throws {
    func items(_ version: UInt8, _ content: Bytes) throws -> [RDBValueItem] {
      let type: Bytes = [0x81, 0x45, 0xE2, 0x52, 0x38, 0xDF, 0x91, 0x2C, version]
      return try Contents(file(of: [7, 1, 0x6D] + type + [5, UInt8(content.count)] + content + [0]))["m"]
    }
    let document = [RDBValueItem.document(bytes(#"{"a":[1,2]}"#))]
    #expect(try items(3, bytes(#"{"a":[1,2]}"#)) == document)
    #expect(try items(4, [0xA1, 0x61, 0x61, 0xD8, 0x48, 0x42, 1, 2]) == document)
    #expect(try items(4, [0xA1, 0x61]) == [.skipped("it is damaged: a document is not valid CBOR")])
    #expect("\(try items(5, []))".contains("unknown format 5"))
  }

  @Test("may have values of other modules, which are named and passed")
  func modules() throws {
    let type: Bytes = [0x81, 0x45, 0xE2, 0x52, 0x38, 0xDF, 0x91, 0x30, 0x03]
    let found = try Contents(file(of: [7, 1, 0x6D] + type + [2, 9, 5, 1, 0x78, 0] + [0, 1, 0x6B, 1, 0x76]))
    #expect(found["m"] == [.skipped("its type, ReJSON-RM, belongs to a Redis module")])
    #expect(found["k"] == [.string(bytes("v"))])
  }

  @Test("can't make the reader allocate or work by a false length")
  func falseLengths() throws {
    let huge: Bytes = [0x81] + Bytes(repeating: 0xFF, count: 8)
    for value in [[0, 0] + huge, [1, 0] + huge, [15, 0] + huge] {
      #expect(throws: RDBError.self) { try Contents(file(of: value)) }
    }
    // A file goes on after this value, while RESTORE refuses it.
    let compressed: Bytes = [0xC3, 1, 0x80, 3, 0, 0, 0, 0]
    let found = try Contents(file(of: [0, 0] + compressed))
    #expect(found[""] == [.skipped("it is damaged: a compressed string can't be expanded")])
    let dump = RDBDump(RDBDump.sealed([0] + compressed + [10, 0]))
    #expect(throws: RDBError.self) { try dump?.read { _ in } }
    let writer = RDBWriter()
    writer.begin(.string, key: nil)
    writer.write(Bytes(repeating: 1, count: 1_000))
    #expect(throws: RDBError.overBudget) { try RDBDump(writer.finishDump(), workMax: 999)?.read { _ in } }
  }

  @Test("get a small collection as a dump, but not a large one or one with expiring fields")
  func packing() throws {
    let values: [(RDBKind, RDBValueItem)] = [
      (.list, .element([1])), (.set, .element([])), (.sortedSet, .scored([1], -.infinity)),
      (.hash, .field([1], [2], expiry: nil)),
    ]
    for (kind, item) in values {
      var (packer, items) = (try #require(RDBDumpBuilder(kind)), [RDBValueItem]())
      let fits = [packer.take(item), packer.take(item)]
      let dump = try #require(RDBDump(packer.dump))
      try dump.read { items.append($0) }
      #expect(fits == [true, true] && dump.kind == kind && items == [item, item])
      let later = (0..<5_000).map { _ in packer.take(item) }
      #expect(later.last == false)
    }
    var packer = RDBDumpBuilder(.hash)
    let isFit = packer?.take(.field([1], [2], expiry: 3))
    #expect(isFit == false && RDBDumpBuilder(.stream) == nil)
  }

  @Test("have the checksum that Redis documents")
  func checksum() { #expect(CRC64.extend(0, by: bytes("123456789")[...]) == 0xE9C6_D914_C4B8_D9CA) }

  @Test("have the checksum that single bits give, at any length")
  func checksumOfWords() {
    var random = RandomSource(seed: 1)
    let content = (0..<300).map { _ in UInt8(random.next() % 256) }
    let start = random.next()
    var expected = start
    for end in 1..<content.count {
      expected ^= UInt64(content[end])
      for _ in 0..<8 { expected = expected >> 1 ^ (expected & 1) &* 0x95AC_9329_AC4B_C9B5 }
      #expect(CRC64.extend(start, by: content[1...end]) == expected, "\(end) bytes")
    }
  }

  @Test("keep the entries of a stream, whether or not they have the fields of their node")
  func streamNodes() throws {
    var random = RandomSource(seed: 1)
    let entries = (1...500).map { (time: UInt64) in
      let words = (0...random.next() % 2).flatMap { _ in
        [
          bytes("f\(random.next() % 2)"),
          Bytes(repeating: 7, count: Int(random.next() % (time < 250 ? 9 : 300))),
        ]
      }
      return (id: RDBStreamID(time * time, random.next()), words: words, bytes: words.joined().count)
    }
    let writer = RDBWriter()
    writer.begin(.stream, key: nil)
    var stream = RDBStreamValueWriter(writer)
    for entry in entries { stream.plan(bytes: entry.bytes) }
    for entry in entries { stream.add(entry.id, entry.words, bytes: entry.bytes) }
    stream.finish(last: entries[499].id, deleted: .zero, added: 500, groups: [])
    var items: [RDBValueItem] = []
    try #require(RDBDump(writer.finishDump())).read { items.append($0) }
    let isSame = items.dropLast() == entries.map { RDBValueItem.entry($0.id, $0.words) }
    #expect(isSame)
  }

  @Test("get a large collection in pieces, with the expiry of each field after the field")
  func pieces() throws {
    var sent: [[Bytes]] = []
    var commands = RDBToCommandConverter(key: bytes("k"), .hash, expiry: 99, now: 10) { sent.append($0) }
    for number in 0..<1_502 {
      try commands.take(.field(bytes("\(number)"), [], expiry: [0: 10, 1: 11][number]))
    }
    try commands.finish()
    #expect(sent.map(\.count) == [2_002, 6, 1_004, 3])
    #expect(sent[1] == ["HPEXPIREAT", "k", "11", "FIELDS", "1", "1"].map(bytes))
    #expect(sent[3] == ["PEXPIREAT", "k", "99"].map(bytes))
  }
}
