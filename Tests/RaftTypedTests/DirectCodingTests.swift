import Foundation
import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftTyped

@Suite("Coding commands without a tree")
struct DirectCodingTests {
  private static let names = [
    "a", "b", "K", "\u{212A}", "é", "e\u{301}", "super", "", "a name of more than 15 bytes",
  ]

  private struct Refusal: Error {}

  private enum Color: String, Codable { case red, green }

  private indirect enum Shape: Codable, Hashable {
    case dot
    case pair(Int8, UInt64?)
    case group(name: String, [Shape])
  }

  private struct Record: Codable, CodableDefaults {
    static let codableDefaults = Record(a: 7, run: [1], b: .dot)
    var a: Int16
    var run: [UInt8]
    var b: Shape?
  }

  /// A value that makes random calls of its encoder. It keeps all containers open, and uses them in any order.
  private struct Writer: Encodable {
    let seed: UInt64
    var depth = 3

    func encode(to encoder: any Encoder) throws {
      var random = RandomSource(seed: seed)
      var encoders = [encoder]
      var keyed: [KeyedEncodingContainer<IndexCodingKey>] = []
      var lists: [any UnkeyedEncodingContainer] = []
      for _ in 0..<random.next() % (seed % 8 == 0 ? 120 : 12) {
        let (value, key) = (value(&random), IndexCodingKey(stringValue: name(&random)))
        let (choice, one) = (random.next() % 32, Int(random.next() % 1_000))
        let opened = encoders[one % encoders.count]
        if choice == 0 {
          var single = opened.singleValueContainer()
          try? single.encode(value)
        } else if choice < 3 || keyed.isEmpty && lists.isEmpty {
          if one % 5 < 3 { keyed.append(opened.container(keyedBy: IndexCodingKey.self)) }
          if one % 5 >= 3 { lists.append(opened.unkeyedContainer()) }
        } else if lists.isEmpty || !keyed.isEmpty && choice % 2 == 0 {
          var fields = keyed[one % keyed.count]
          switch random.next() % 14 {
          case 0: keyed.append(fields.nestedContainer(keyedBy: IndexCodingKey.self, forKey: key))
          case 1: lists.append(fields.nestedUnkeyedContainer(forKey: key))
          case 2: encoders.append(one % 2 == 0 ? fields.superEncoder() : fields.superEncoder(forKey: key))
          case 3: try fields.encodeNil(forKey: key)
          case 4: try fields.encode(Int32(truncatingIfNeeded: random.next()), forKey: key)
          case 5: try fields.encode(Float(one) / 7, forKey: key)
          case 6: try fields.encode(fields.codingPath.map(\.stringValue).joined(separator: "/"), forKey: key)
          default: try? fields.encode(value, forKey: key)
          }
        } else {
          var list = lists[one % lists.count]
          switch random.next() % 12 {
          case 0: keyed.append(list.nestedContainer(keyedBy: IndexCodingKey.self))
          case 1: lists.append(list.nestedUnkeyedContainer())
          case 2: encoders.append(list.superEncoder())
          case 3: try list.encodeNil()
          case 4, 5: try list.encode(UInt8(one % 256))
          case 6: try list.encode(contentsOf: Bytes(repeating: 200, count: one % 3))
          case 7: try list.encode(list.count)
          default: try? list.encode(value)
          }
        }
      }
      if depth < 3, seed % 16 == 1 { throw Refusal() }
    }

    private func name(_ random: inout RandomSource) -> String {
      random.next() % 4 == 0 ? "\(random.next() % 99)" : names[Int(random.next() % UInt64(names.count))]
    }

    private func value(_ random: inout RandomSource) -> any Encodable {
      let number = random.next() >> (random.next() % 64)
      let some = (0..<number % 5).map { UInt8(truncatingIfNeeded: number >> $0) }
      let values: [any Encodable] = [
        number, ~Int(number >> 1), number % 2 == 0, Double(number), Double(number) / 3, Int128(number) << 50,
        name(&random), some, Data(some), Set(some), Set(some.map { Set([Int($0), -1]) }),
        ContiguousArray(some),
        Dictionary(some.map { ($0, "\($0)") }) { $1 }, Dictionary(some.map { ("\($0)", Data([$0])) }) { $1 },
        Int?.none, Bytes?.some(some), Color.green, Shape.group(name: "g", [.dot, .pair(-3, number)]),
        Record(a: 1, run: some), ["a": 1], Bytes(repeating: 9, count: number % 9 == 0 ? 5_000 : 130),
      ]
      let choice = Int(random.next() % 28)
      guard choice >= values.count, depth > 0 else { return values[choice % values.count] }
      return Writer(seed: random.next(), depth: depth - 1)
    }
  }

  /// A value that makes random calls of its decoder, and notes all that they return or throw.
  private struct Reader: Decodable {
    @TaskLocal static var seed: UInt64 = 0
    var notes: [String] = []

    private static var types: [any Decodable.Type] {
      [
        Int.self, UInt8.self, Int128.self, Bool.self, Double.self, Float.self, String.self, Bytes.self,
        Data.self,
        [Int].self, Int?.self, Color.self, Shape.self, Record.self, Reader.self, Reader.self, Reader.self,
      ]
    }

    init(from decoder: any Decoder) throws {
      let path = decoder.codingPath.map(\.stringValue)
      var random = RandomSource(seed: RandomSource.mix(path.joined().utf8, into: Self.seed))
      func type() -> any Decodable.Type { Self.types[Int(random.next() % UInt64(Self.types.count))] }
      notes = path
      let single = type()
      if single != Reader.self { note { try decoder.singleValueContainer().decode(single) } }
      if var list = try? decoder.unkeyedContainer(), path.count < 4 {
        for _ in 0..<min(list.count ?? 0, 6) + 1 {
          note { try random.next() % 8 == 0 ? list.decodeNil() : list.decode(type()) }
          if random.next() % 2 == 0 { note { try Reader(from: list.superDecoder()) } }
          notes.append("\(list.currentIndex) \(list.isAtEnd)")
        }
      }
      guard let fields = try? decoder.container(keyedBy: IndexCodingKey.self), path.count < 4 else { return }
      notes += fields.allKeys.map(\.stringValue)
      for key in fields.allKeys.prefix(3) + names.prefix(6).map(IndexCodingKey.init) {
        notes.append("\(fields.contains(key))")
        switch random.next() % 12 {
        case 0: note { try fields.decodeNil(forKey: key) }
        case 1: note { try fields.decode(Int8.self, forKey: key) }
        case 2: note { try fields.decode(UInt64.self, forKey: key) }
        case 3: note { try fields.decode(String.self, forKey: key) }
        case 4: note { try fields.decode(Bool.self, forKey: key) }
        case 5: note { try fields.decode(Double.self, forKey: key) }
        default: note { try fields.decode(type(), forKey: key) }
        }
      }
    }

    private mutating func note(_ call: () throws -> Any) { notes.append(outcome(of: call)) }
  }

  private static func outcome(of call: () throws -> Any) -> String {
    do {
      let value = try call()
      return (value as? Reader)?.notes.joined(separator: ";")
        ?? "\((value as? Data).map { Bytes($0) } ?? value)"
    } catch {
      return (error as? DecodingError)?.explanation ?? "\(error)"
    }
  }

  private func expectEqualDecoding<Value: Decodable>(of bytes: Bytes, as type: Value.Type, seed: UInt64) {
    var reader = ByteReader(bytes)
    guard let tree = try? CodableValueTree(from: &reader, depth: 100), let coded = try? CodedBytes(bytes)
    else {
      return
    }
    var (old, new): (SharedDecodingState?, SharedDecodingState?)
    Reader.$seed.withValue(seed) {
      let expected = Self.outcome { try tree.decodeAsReference(type, in: &old) }
      #expect(Self.outcome { try coded.decodeEarlier(type, in: &new) } == expected, "seed \(seed)")
    }
    #expect(new?.emptiedNames == old?.emptiedNames, "seed \(seed)")
  }

  @Test("any calls of the encoder lead to the bytes of the tree")
  func encoding() throws {
    var spare: CodableByteEncoder?
    for seed in 0..<600 as Range<UInt64> {
      var writer = ByteWriter()
      try CodableByteEncoder.write(Writer(seed: seed), into: &writer, reusing: &spare)
      #expect(try writer.bytes == CodableValueTree(encoding: Writer(seed: seed)).bytes, "seed \(seed)")
    }
  }

  @Test("any calls of the decoder return and throw what they do with a tree, also for changed bytes")
  func decoding() throws {
    for seed in 0..<150 as Range<UInt64> {
      var random = RandomSource(seed: seed)
      var bytes = try CodableValueTree(encoding: Writer(seed: seed)).bytes
      expectEqualDecoding(of: bytes, as: Reader.self, seed: seed)
      bytes[Int(random.next() % UInt64(bytes.count))] = UInt8(truncatingIfNeeded: random.next())
      expectEqualDecoding(of: bytes, as: Reader.self, seed: seed)
    }
  }

  private struct Shelf: TypedStateMachine {
    static let commands: [any TypedCommand<Shelf>.Type] = [Put.self]
  }

  private struct Put: TypedCommand {
    static let name = "put"
    var count: UInt8
    var records: [Record]
    var color: Color
    var data: Data
    var note: String?

    func apply(to state: inout Shelf, at context: ApplyContext) {}
  }

  @Test("a typed command has the same bytes, and the same values and errors when fields are missing or wrong")
  func typedCommands() throws {
    for seed in 0..<200 as Range<UInt64> {
      var random = RandomSource(seed: seed)
      func changed(_ tree: CodableValueTree) -> CodableValueTree {
        switch tree {
        case _ where random.next() % 30 == 0: .natural(300)
        case .list(let elements): .list(elements.map(changed))
        case .fields(let fields):
          .fields(fields.filter { _ in random.next() % 8 > 0 }.map { .init($0.name, changed($0.value)) })
        default: tree
        }
      }
      let records = [Record(a: Int16(seed), run: [2], b: .pair(1, nil)), Record(a: -1, run: [])]
      let command = AnyTypedCommand(
        Put(count: 3, records: records, color: .red, data: Data([1]), note: "\(seed)"))
      let tree = try CodableValueTree(encoding: command)
      #expect(CodableMachine<Shelf>.Command(command).encoded() == tree.bytes)
      expectEqualDecoding(of: changed(tree).bytes, as: AnyTypedCommand<Shelf>.self, seed: seed)
    }
  }

  private struct Denied: Error, Codable { var code = 3 }

  private struct Ask<Reply: Codable & Sendable>: TypedCommand {
    static var name: String { "ask" }
    var reply: Reply
    var isDenied = false

    func apply(to state: inout Shelf, at context: ApplyContext) throws(Denied) -> Reply {
      guard !isDenied else { throw Denied() }
      return reply
    }
  }

  @Test("a reply or a refusal has the bytes of its tree")
  func replies() throws {
    let commands: [any TypedCommand<Shelf>] = [
      Put(count: 3, records: [], color: .red, data: Data()), Ask(reply: -5), Ask(reply: 5, isDenied: true),
      Ask(reply: "text"), Ask(reply: Int?.none), Ask(reply: Int?.some(2)), Ask(reply: Data([1, 2])),
      Ask(reply: Set(0..<20)), Ask(reply: [UInt8]()), Ask(reply: Record(a: 1, run: [2], b: .dot)),
    ]
    for command in commands {
      var shelf = Shelf()
      let reply = command.reply(applyingTo: &shelf, at: ApplyContext(revision: 1, time: 0))
      let tree = try CodableValueTree(encoding: CodableOutcomeWrapper(reply))
      #expect(CodableMachine<Shelf>.Outcome(reply).encoded() == tree.bytes, "\(command)")
    }
  }
}
