import RaftCore
import Testing

@testable import RaftTyped

/// A machine that keeps the bytes of each command that it has applied, as the general encoder writes them.
private struct Notes: TypedStateMachine {
  static let commands: [any TypedCommand<Notes>.Type] = [Plain.self, Coded.self, Capped.self, Sparse.self]
  var seen: [Bytes] = []
  var wrapped = 0

  /// A program may wrap all of its commands.
  mutating func apply(_ command: AnyTypedCommand<Notes>, at context: ApplyContext) -> AnyTypedReply<Notes> {
    wrapped += 1
    seen.append(CodableMachine<Notes>.Command(command).encoded())
    return command.value.reply(applyingTo: &self, at: context)
  }
}

private protocol Note: TypedCommand where State == Notes, Reply == Void, Failure == Never {}

extension Note {
  func apply(to state: inout Notes, at context: ApplyContext) {}
}

private struct Plain: Note {
  static let name = "plain"
  static let hasPlainFields = true
  var flag: Bool
  var text: String
  var tiny: Int8
  var aNameThatIsLongerThanSixteenBytes: Int
  var short: UInt16
  var size: UInt64
  var middle: Int32
  var ratio: Double
  var blob: [UInt8]
  let other: String

  init(_ random: inout RandomSource) {
    func number() -> UInt64 { random.next() >> (random.next() % 64) ^ (random.next() % 3 == 0 ? .max : 0) }
    (flag, tiny, short) = (
      number() % 2 == 0, .init(truncatingIfNeeded: number()), .init(truncatingIfNeeded: number())
    )
    (size, middle, ratio) = (number(), .init(truncatingIfNeeded: number()), Double(bitPattern: number()))
    aNameThatIsLongerThanSixteenBytes = Int(truncatingIfNeeded: number())
    (text, other) = (String(repeating: "é", count: Int(number() % 90)), "\(number())")
    blob = Bytes(repeating: 200, count: Int(number() % 3 * 70))
  }
}

private struct Coded: Note {
  static let name = "coded"
  var count: Int?
  var tags: Set<String>
  var inner: [String: Bool]?

  init(_ random: inout RandomSource) {
    count = random.next() % 2 == 0 ? nil : Int(truncatingIfNeeded: random.next())
    tags = Set((0..<random.next() % 4).map { "\($0)" })
    inner = random.next() % 2 == 0 ? nil : ["a": true]
  }
}

/// Its decoder differs only for values that no sample has.
private struct Capped: Note {
  enum CodingKeys: CodingKey { case amount }
  static let name = "capped"
  static let hasPlainFields = true
  var amount: Int

  init(amount: Int) { self.amount = amount }

  init(from decoder: any Decoder) throws {
    amount = min(try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .amount), 1_000)
  }
}

/// It leaves out its field if that is zero.
private struct Sparse: Note {
  enum CodingKeys: CodingKey { case amount }
  static let name = "sparse"
  var amount: Int

  func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    if amount != 0 { try fields.encode(amount, forKey: .amount) }
  }
}

private struct Only<Fields: Variant>: TypedStateMachine {
  static var commands: [any TypedCommand<Self>.Type] { Fields.commands }
}

/// A command that claims to have plain fields.
private protocol Variant: Sendable {
  static var commands: [any TypedCommand<Only<Self>>.Type] { get }
}

extension Variant where Self: TypedCommand<Only<Self>> {
  static var name: String { "variant" }
  static var commands: [any TypedCommand<Only<Self>>.Type] { [Self.self] }
}

private struct Renamed: Variant, TypedCommand {
  typealias State = Only<Self>
  enum CodingKeys: String, CodingKey { case amount = "sum" }
  static let hasPlainFields = true
  var amount: Int

  func apply(to state: inout Only<Self>, at context: ApplyContext) {}
}

private struct Positive: Variant, TypedCommand {
  typealias State = Only<Self>
  enum CodingKeys: CodingKey { case amount }
  static let hasPlainFields = true
  var amount: Int

  init(from decoder: any Decoder) throws {
    amount = abs(try decoder.container(keyedBy: CodingKeys.self).decode(Int.self, forKey: .amount))
  }

  func apply(to state: inout Only<Self>, at context: ApplyContext) {}
}

private struct Shouting: Variant, TypedCommand {
  typealias State = Only<Self>
  enum CodingKeys: CodingKey { case word }
  static let hasPlainFields = true
  var word: String

  func encode(to encoder: any Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(word.uppercased(), forKey: .word)
  }

  func apply(to state: inout Only<Self>, at context: ApplyContext) {}
}

private struct WithOptional: Variant, TypedCommand {
  typealias State = Only<Self>
  static let hasPlainFields = true
  var amount: Int?

  func apply(to state: inout Only<Self>, at context: ApplyContext) {}
}

@Suite("The runners of commands")
struct CommandRunnerTests {
  private typealias Machine = CodableMachine<Notes>
  private let context = ApplyContext(revision: 1, time: 1)

  private func encoded<Command: Note>(_ command: Command, by machine: Machine) throws -> Bytes? {
    var writer = ByteWriter()
    writer.write(UInt8(7))
    let isWritten = try machine.runners.coder(of: Command.self, in: Notes.self).encode(command, into: &writer)
    #expect(writer.bytes[0] == 7 && (isWritten || writer.count == 1))
    return isWritten ? Bytes(writer.bytes.dropFirst()) : nil
  }

  @Test("a runner writes and reads the bytes of the general coders, through the machine's own apply")
  func sameBytes() throws {
    var (machine, random, all) = (Machine(Notes()), RandomSource(seed: 1), [Bytes]())
    func check(_ command: some Note) throws {
      let bytes = Machine.Command(AnyTypedCommand(command)).encoded()
      #expect(try encoded(command, by: machine) == bytes)
      _ = try machine.apply(ByteReader(bytes), at: context, keepsOutcome: false)
      #expect(try machine.decode(ByteReader(bytes)).value(as: Machine.Command.self).encoded() == bytes)
      all.append(bytes)
    }
    for _ in 0..<100 {
      try check(Plain(&random))
      try check(Coded(&random))
    }
    for amount in [0, 1, 0] { try check(Sparse(amount: amount)) }
    #expect(machine.fault == nil && machine.state.seen == all && machine.state.wrapped == 203)
  }

  @Test("damaged bytes, and those of other builds, mean to a runner what they mean to the general decoder")
  func sameMeaning() throws {
    var (random, readable) = (RandomSource(seed: 2), 0)
    let blank = Machine(Notes())
    for round in 0..<600 {
      let command = round % 2 == 0 ? AnyTypedCommand(Plain(&random)) : AnyTypedCommand(Coded(&random))
      var bytes = Machine.Command(command).encoded()
      let place = Int(random.next() % UInt64(bytes.count))
      switch round % 3 {
      case 0: bytes[place] = UInt8(random.next() % 12)
      case 1: bytes[place] &+= 1
      default: bytes = round % 4 < 2 ? Bytes(bytes[..<place]) : bytes + [1]
      }
      var machine = blank
      let expected = (try? Machine.Command(decoding: bytes))?.encoded()
      _ = try? machine.apply(ByteReader(bytes), at: context, keepsOutcome: true)
      #expect(machine.state.seen.first == expected && blank.canDecode(ByteReader(bytes)) == (expected != nil))
      if expected != nil { readable += 1 }
    }
    #expect((100...500).contains(readable))
  }

  @Test("a machine doesn't start with a command whose fields aren't as plain as it says")
  func falseClaims() {
    let faults = [
      CodableMachine(Only<Renamed>()).fault, CodableMachine(Only<Positive>()).fault,
      CodableMachine(Only<Shouting>()).fault,
    ]
    for (fault, name) in zip(faults, ["Renamed", "Positive", "Shouting"]) {
      #expect(fault?.hasPrefix("\(name) has hasPlainFields, but") == true)
    }
    // A field that no layout knows only leaves the coding to Codable.
    #expect(CodableMachine(Only<WithOptional>()).fault == nil)
  }

  @Test("a simulation compares each command with its Codable form")
  func comparison() throws {
    var machine = Machine(Notes())
    machine.checkShortcuts()
    #expect(try encoded(Capped(amount: 1_000), by: machine) != nil)
    #expect(try encoded(Capped(amount: 1_001), by: machine) == nil)
    let bytes = ByteReader(Machine.Command(AnyTypedCommand(Capped(amount: 1_001))).encoded())
    let error = #expect(throws: MalformedBytes.self) {
      try machine.apply(bytes, at: context, keepsOutcome: false)
    }
    #expect(error?.reason.hasPrefix("Capped has hasPlainFields, but") == true && machine.state.seen.isEmpty)
    #expect(throws: MalformedBytes.self) { try machine.decode(bytes) }
  }
}
