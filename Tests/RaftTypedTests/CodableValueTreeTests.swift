import Foundation
import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftTyped

@Suite("Codable values in logs and snapshots")
struct CodableValueTreeTests {
  private func bytes(_ value: some Encodable) throws -> Bytes {
    var writer = ByteWriter()
    try CodableValueTree(encoding: value).write(into: &writer)
    return writer.bytes
  }

  private func read<Value: Decodable>(_ bytes: Bytes, as type: Value.Type, defaults: Value? = nil) throws
    -> Value
  where Value: Encodable {
    var reader = ByteReader(bytes)
    let coded = try CodedBytes(from: &reader, depth: 100)
    try reader.expectEnd()
    var attempt: SharedDecodingState?
    return try coded.decodeEarlier(
      type, defaults: try defaults.map { try CodableValueTree(encoding: $0) }, in: &attempt)
  }

  private indirect enum Shape: Codable, Hashable {
    case dot
    case pair(Int64, UInt64?)
    case group(name: String, [Shape])
  }

  private struct Everything: Codable, Equatable {
    var shapes: Set<Shape> = []
    var byID: [UUID: Double] = [:]
    var byName: [String: Int?] = [:]
    var byNumber: [Int: Set<UInt8>] = [:]
    var data = Data()
    var date = Date(timeIntervalSince1970: 0.25)
    var duration = Duration.seconds(-1.5)
    var wide = Int128.min
    var small: (Float)? = 0.1

    init(seed: UInt64, isReversed: Bool) {
      var random = RandomSource(seed: seed)
      let numbers = (0..<random.next() % 40).map { _ in random.next() >> (random.next() % 64) }
      for number in isReversed ? Set(numbers).sorted(by: >) : numbers {
        let signed = Int64(bitPattern: ~number)
        shapes.insert(.group(name: "é\(number)", [.dot, .pair(signed, number % 2 == 0 ? nil : number)]))
        byID[withUnsafeBytes(of: (number, number)) { UUID(uuid: $0.loadUnaligned(as: uuid_t.self)) }] =
          Double(signed) / 3
        byName["\(number)"] = .some(number % 3 == 0 ? nil : Int(signed))
        byNumber[Int(number % 5), default: []].insert(UInt8(number % 256))
      }
      data = Data(numbers.map { UInt8($0 % 256) })
    }
  }

  @Test(
    "any value comes back equal, and equal values have equal bytes", arguments: 1...30 as ClosedRange<UInt64>)
  func roundTrip(seed: UInt64) throws {
    let value = Everything(seed: seed, isReversed: false)
    #expect(try read(bytes(value), as: Everything.self) == value)
    #expect(try bytes(value) == bytes(Everything(seed: seed, isReversed: true)))
    var streamed = SnapshotWriter()
    try CodableSnapshotEncoder.write(value, into: &streamed)
    #expect(try Bytes(streamed.writer.bytes.dropFirst(12)) == bytes(value))
  }

  @Test("the stored bytes never change")
  func format() throws {
    #expect(
      try bytes(Shape.group(name: "a", [.pair(-129, 300)])) == [
        10, 1, 7, 5, 103, 114, 111, 117, 112, 10, 2, 7, 2, 95, 49, 9, 1, 10, 1, 7, 4, 112, 97, 105, 114, 10,
        2, 7, 2,
        95, 48, 4, 128, 1, 7, 2, 95, 49, 5, 172, 2, 7, 4, 110, 97, 109, 101, 7, 1, 97,
      ])
    #expect(try bytes([true, nil, false]) == [9, 3, 3, 1, 2])
    #expect(try bytes(1.0) == [6, 0, 0, 0, 0, 0, 0, 240, 63])
    #expect(try bytes(Data([1, 255])) == [8, 2, 1, 255])
  }

  @Test("damaged bytes are an error, and never a trap")
  func damage() throws {
    let whole = try bytes(Everything(seed: 3, isReversed: false))
    var random = RandomSource(seed: 1)
    for _ in 0..<100 {
      let position = Int(random.next() % UInt64(whole.count))
      #expect(throws: MalformedBytes.self) { try read(Bytes(whole[..<position]), as: Everything.self) }
      var changed = whole
      changed[position] = UInt8(truncatingIfNeeded: random.next())
      _ = try? read(changed, as: Everything.self)
    }
    let deep = Bytes(repeatElement([9, 1], count: 100_000).joined())
    #expect(throws: MalformedBytes.self) { try read(deep, as: Int.self) }
  }

  private struct Before: Codable {
    enum Command: Codable {
      case submit(name: String)
      case claim
    }
    struct Job: Codable { var name: String }
    var jobs = [1: Job(name: "a")]
    var note: String?
  }

  private struct After: Codable, Equatable {
    enum Command: Codable, Equatable {
      case cancel(Int)
      case claim
      case submit(name: String, priority: Int, tag: String?)
    }
    struct Job: Codable, Equatable {
      var name: String
      var tags: [String] = []
      var owner: UUID?
    }
    var limit = 25
    var jobs: [Int: Job] = [:]
    var note: String? = "set at the start"
  }

  @Test("old data decodes after fields and cases were added or moved")
  func additions() throws {
    #expect(
      try read(bytes(Before()), as: After.self, defaults: After())
        == After(limit: 25, jobs: [1: .init(name: "a")], note: nil))
    #expect(
      try read(bytes(Before.Command.submit(name: "a")), as: After.Command.self)
        == .submit(name: "a", priority: 0, tag: nil))
    #expect(try read(bytes(Before.Command.claim), as: After.Command.self) == .claim)
  }

  @Test("a field that a type only tries to read stays missing, also beside a new field")
  func triedField() throws {
    struct Lenient: Codable {
      var owner: String?
      var added = 0

      init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        owner = try? fields.decode(String.self, forKey: .owner)
        added = try fields.decode(Int.self, forKey: .added)
      }
    }
    for old in [["added": 0], [:]] {
      let value = try read(bytes(old), as: Lenient.self)
      #expect(value.owner == nil && value.added == 0)
    }
  }

  @Test("a renamed field is an error that names both, instead of an empty field")
  func renamed() throws {
    struct Renamed: Codable { var tasks: [Int: Before.Job] = [:] }
    let error = #expect(throws: DecodingError.self) {
      try read(bytes(Before()), as: Renamed.self, defaults: Renamed())
    }
    #expect(error?.explanation.hasPrefix("'tasks' is missing, and 'jobs' is unknown") == true)
  }

  @Test("a value of another type or size is an error that names its place")
  func mismatch() throws {
    let wrong = #expect(throws: DecodingError.self) {
      try read(bytes(["a": [1, 300]]), as: [String: [Int8]].self)
    }
    #expect(wrong?.explanation == "at 'a.1': the number doesn't fit Int8")
    let other = #expect(throws: DecodingError.self) { try read(bytes(["a": "b"]), as: [String: Int].self) }
    #expect(other?.explanation == "at 'a': expected Int, but found a string")
  }
}
