import Foundation
import RaftCore
import RaftReplica
import Testing

private struct Machine<Command: Codable & Sendable>: CodableStateMachine {
  mutating func apply(_ command: Command, at context: ApplyContext) {}
}

/// Returns the field of a command that code with another type of command would lose.
private func lost<Command: Codable & Sendable>(_ command: Command, by other: any Decodable.Type) -> String? {
  CommandSchema(CommandSchema(of: other).bytes).flatMap {
    CommandSchema(of: Command.self).field(
      setIn: CodableMachine<Machine<Command>>.Command(command), unknownTo: $0)
  }
}

private enum Old {
  struct Item: Codable { var id = UUID() }
  enum Size: String, Codable { case small }
  enum Rank: Int, Codable { case low = 10 }
  struct Empty: Codable {}

  indirect enum Step: Codable, Sendable {
    case stop
    case move(Item)
    case jump(height: Int)
    case chain(Step, then: Step)
  }
}

private enum New {
  struct Item: Codable {
    var id = UUID()
    var note: String?
    var count = 0
  }

  enum Size: String, Codable, CodingKeyRepresentable {
    case small
    case extraLarge = "XL"
  }

  enum Rank: Int, Codable {
    case low = 10
    case high = 20
  }

  indirect enum Step: Codable, Sendable {
    case turn
    case stop(reason: String?)
    case move(Item)
    case jump(height: Int, twist: Int?)
    case chain(Step, then: Step)
  }
}

private struct Box<Content: Codable & Sendable>: Codable {
  var date = Date(timeIntervalSince1970: 1)
  var content: Content
}

@Suite("The fields of commands that another build lacks")
struct CommandSchemaTests {
  private let noted = New.Item(note: "gift")

  @Test("a field counts only if it is set")
  func fields() {
    struct Defaulted: Codable, CodableDefaults {
      static let codableDefaults = Self()
      var count = 1
    }
    #expect(lost(noted, by: Old.Item.self) == "note")
    #expect(lost(New.Item(note: ""), by: Old.Item.self) == "note")
    #expect(lost(New.Item(count: 2), by: Old.Item.self) == "count")
    #expect(lost(New.Item(), by: Old.Item.self) == nil)
    #expect(lost(noted, by: New.Item.self) == nil)
    #expect(lost(Old.Item(), by: New.Item.self) == nil)
    #expect(lost(Defaulted(), by: Old.Empty.self) == nil)
    #expect(lost(Defaulted(count: 0), by: Old.Empty.self) == "count")
  }

  @Test("fields are found in nested types and collections, and the path has no key of a dictionary")
  func nesting() {
    struct Wrapper<Value: Codable & Sendable>: Codable {
      var value: Value
      init(_ value: Value) { self.value = value }
      init(from decoder: any Decoder) throws { value = try decoder.singleValueContainer().decode(Value.self) }
      func encode(to encoder: any Encoder) throws { try value.encode(to: encoder) }
    }
    #expect(lost(Box(content: Box(content: noted)), by: Box<Box<Old.Item?>>.self) == "content.content.note")
    #expect(lost(Box(content: [[New.Item(), noted]]), by: Box<[[Old.Item]]>.self) == "content.note")
    #expect(lost(["secret": noted], by: [String: Old.Item].self) == "note")
    #expect(lost([UUID(): noted], by: [UUID: Old.Item].self) == "note")
    #expect(lost(["note": New.Item()], by: [String: Old.Item].self) == nil)
    #expect(lost(Wrapper(noted), by: Wrapper<Old.Item>.self) == "note")
  }

  @Test("cases, their values and raw values are found")
  func enums() {
    let steps: [(New.Step, String?)] = [
      (.turn, "turn"), (.stop(reason: nil), nil), (.stop(reason: "red"), "stop.reason"),
      (.move(noted), "move._0.note"),
      (.jump(height: 1, twist: nil), nil), (.jump(height: 1, twist: 0), "jump.twist"),
      (.chain(.stop(reason: nil), then: .chain(.turn, then: .turn)), "chain.then.chain._0.turn"),
    ]
    for (step, field) in steps { #expect(lost(step, by: Old.Step.self) == field) }
    #expect(lost(Old.Step.jump(height: 1), by: New.Step.self) == nil)
    #expect(lost(Box<New.Size?>(content: .extraLarge), by: Box<Old.Size?>.self) == "content.XL")
    #expect(lost(Set([New.Rank.low, .high]), by: Set<Old.Rank>.self) == "20")
    #expect(lost([New.Size.extraLarge: 1], by: [Old.Size: Int].self) == "XL")
    #expect(lost([New.Size.small], by: [Old.Size].self) == nil)
  }

  @Test("only the stored names count, not those of types and properties")
  func storedNames() {
    struct Renamed: Codable {
      enum CodingKeys: String, CodingKey {
        case identifier = "id"
        case remark = "note"
      }
      var identifier = UUID()
      var remark: String? = "gift"
    }
    #expect(lost(Renamed(), by: New.Item.self) == nil)
    #expect(lost(Renamed(), by: Old.Item.self) == "note")
    #expect(lost(noted, by: Renamed.self) == nil)
  }

  @Test("a type's own decoding gets no made-up data, and a type without end has a schema")
  func unusualTypes() {
    struct Strict: Codable {
      init() {}
      init(from decoder: any Decoder) throws {
        _ = try decoder.singleValueContainer().decode(String.self)
        Issue.record("the type has got a value")
      }
      func encode(to encoder: any Encoder) throws { try "strict".encode(to: encoder) }
    }
    indirect enum Endless<Value: Codable>: Codable { case more(Endless<[Value]>) }
    #expect(lost(Box(content: Strict()), by: Box<Strict>.self) == nil)
    #expect(lost(noted, by: Strict.self) == nil)
    #expect(CommandSchema(of: Endless<Int>.self).bytes.count < 2_000)
  }

  @Test("a type that forces its decoding starts, and its fields and cases are found")
  func forcedDecoding() async throws {
    struct Forced: Codable {
      enum Keys: CodingKey { case size, note }
      var size = New.Size.small
      var note: String?

      init(size: New.Size = .small, note: String? = nil) { (self.size, self.note) = (size, note) }

      init(from decoder: any Decoder) {
        guard let fields = try? decoder.container(keyedBy: Keys.self) else { fatalError("no fields") }
        // swift-format-ignore: NeverUseForceTry
        size = try! fields.decode(New.Size.self, forKey: .size)
        // swift-format-ignore: NeverUseForceTry
        note = try! fields.decodeIfPresent(String.self, forKey: .note)
      }

      func encode(to encoder: any Encoder) throws {
        var fields = encoder.container(keyedBy: Keys.self)
        try fields.encode(size, forKey: .size)
        try fields.encodeIfPresent(note, forKey: .note)
      }
    }
    struct Earlier: Codable { var size: Old.Size }
    let replica = try await Replica.start(Machine<Forced>(), at: "127.0.0.1:0", store: .memory())
    try await replica.ready()
    try await replica.propose(Forced(note: "gift"))
    await replica.stop()
    #expect(lost(Forced(), by: Earlier.self) == nil)
    #expect(lost(Forced(note: "gift"), by: Earlier.self) == "note")
    #expect(lost(Forced(size: .extraLarge), by: Earlier.self) == "size.XL")
  }

  @Test("a new case is never taken out of a command to see whether the rest decodes")
  func forcedCase() {
    struct Forced: Codable {
      enum CodingKeys: CodingKey { case step }
      var step: New.Step

      init(_ step: New.Step) { self.step = step }

      init(from decoder: any Decoder) throws {
        let fields = try decoder.container(keyedBy: CodingKeys.self)
        // swift-format-ignore: NeverUseForceTry
        step = try! fields.decode(New.Step.self, forKey: .step)
      }
    }
    struct Earlier: Codable { var step: Old.Step }
    #expect(lost(Forced(.turn), by: Earlier.self) == "step.turn")
  }

  @Test("keys are found in classes, in types with many generic parameters, and in optimized libraries")
  func kindsOfTypes() {
    final class Boxed: Codable, Sendable {
      let note: String?
      init(note: String?) { self.note = note }
    }
    struct Wide<First: Codable & Sendable, Second: Codable & Sendable>: Codable {
      var first: First
      var second: Second
    }
    #expect(lost(Boxed(note: "gift"), by: Old.Item.self) == "note")
    #expect(lost(Wide(first: 1, second: noted), by: Wide<Int, Old.Item>.self) == "second.note")
    #expect(String(decoding: CommandSchema(of: URL.self).bytes, as: UTF8.self).contains("relative"))
  }

  @Test("a schema has the bytes that version 0.8 announces and stores")
  func releasedBytes() {
    struct Everything: Codable {
      var step: New.Step
      var sizes: [New.Size: Set<New.Rank>]
      var box: Box<[Data]>
      var empty: Old.Empty
      var flag: Bool?
    }
    let released = """
      CRcKBQcEc3RlcAUBBwVzaXplcwULBwNib3gFDwcFZW1wdHkFFQcEZmxhZwUWCgUHBHR1cm4FAgcEc3RvcAUDBwRtb3ZlBQUHBGp1\
      bXAFCQcFY2hhaW4FCgoACgEHBnJlYXNvbgUEAQoBBwJfMAUGCgMHAmlkBQcHBG5vdGUFBAcFY291bnQFCAEBCgIHBmhlaWdodAUI\
      BwV0d2lzdAUICgIHAl8wBQEHBHRoZW4FAQkCBQwFDQoCBwVzbWFsbAEHAlhMAQkBBQ4KAgcCMTABBwIyMAEKAgcEZGF0ZQUQBwdj\
      b250ZW50BRIBAQkBBRMJAQUUAQoAAQ==
      """
    #expect(Data(CommandSchema(of: Everything.self).bytes).base64EncodedString() == released)
  }

  @Test("a damaged schema never traps")
  func damage() {
    let (own, bytes) = (CommandSchema(of: New.Step.self), CommandSchema(of: Old.Step.self).bytes)
    let command = CodableMachine<Machine<New.Step>>.Command(.chain(.move(noted), then: .turn))
    var fields: Set<String?> = []
    for position in bytes.indices {
      #expect(CommandSchema(Bytes(bytes[..<position])) == nil)
      for byte: UInt8 in [0, 1, 5, 9, 10, 127] {
        var damaged = bytes
        damaged[position] = byte
        if let other = CommandSchema(damaged) { fields.insert(own.field(setIn: command, unknownTo: other)) }
      }
    }
    #expect(fields.isSuperset(of: [nil, "chain._0.move._0.note"]))
  }
}
