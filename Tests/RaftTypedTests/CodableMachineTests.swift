import Foundation
import RaftCore
import Testing

@testable import RaftReplica
@testable import RaftReplicaSupport
@testable import RaftTyped

/// A machine that holds the last command.
private struct Holder<Value: Codable & Sendable>: CodableStateMachine {
  var held: Value
  mutating func apply(_ value: Value, at context: ApplyContext) { held = value }
}

@Suite("Snapshots and outcomes of Codable machines")
struct CodableMachineTests {
  private func snapshot(_ value: some Codable & Sendable) -> Bytes {
    CodableMachine(Holder(held: value)).snapshotBytes()
  }

  /// Returns the snapshot as version 0.4 writes it, from the whole tree.
  private func snapshotOfTree(_ value: some Codable & Sendable) throws -> Bytes {
    var (whole, writer) = (ByteWriter(), SnapshotWriter())
    try CodableValueTree(encoding: Holder(held: value)).write(into: &whole)
    let starts = stride(from: 0, to: whole.count, by: 1 << 20)
    writer.write(starts.underestimatedCount)
    for start in starts { writer.write(Bytes(whole.bytes[start...].prefix(1 << 20))) }
    return writer.writer.bytes
  }

  private enum Color: String, Codable, CodingKeyRepresentable { case red, green }

  private struct Careless: Codable {
    struct Spoiled: Encodable { func encode(to encoder: any Encoder) throws { throw CancellationError() } }

    func encode(to encoder: any Encoder) {
      var fields = encoder.container(keyedBy: IndexCodingKey.self)
      try? fields.encode([Spoiled()], forKey: .superclass)
    }
  }

  @Test("a streamed snapshot has the bytes of version 0.4, also at the ends of chunks")
  func streamed() throws {
    var values: [any Codable & Sendable] = [
      [Color.red: [1], .green: []], [Bytes?.some([1]), [], nil], [[1.5: Data()]], [String: Int](),
      [Bool: Int](),
      Set<[Int]>([[2], [1, 3], []]), Careless(), [Data](repeating: Data(count: 300_000), count: 9),
    ]
    // The field and the length take twelve bytes.
    for count in [1 << 20, 2 << 20] { for extra in -13...(-11) { values.append(Data(count: count + extra)) } }
    for (position, value) in values.enumerated() {
      let isEqual = try snapshot(value) == snapshotOfTree(value)
      #expect(isEqual, "value \(position)")
    }
  }

  @Test("a state whose size changes between the two passes stays readable", arguments: [0, 4 << 20])
  func unsteady(laterBytes: Int) throws {
    final class Unsteady: Encodable {
      var sizes: [Int] = []
      func encode(to encoder: any Encoder) throws { try Data(count: sizes.removeFirst()).encode(to: encoder) }
    }
    let value = Unsteady()
    value.sizes = [2 << 20, laterBytes]
    var writer = SnapshotWriter()
    try CodableSnapshotEncoder.write([value], into: &writer)
    var reader = SnapshotReader(writer.writer.bytes)
    #expect(
      try TableSnapshot.readFields(from: &reader).fields.decode([Data].self).map(\.count) == [laterBytes])
    try reader.expectEnd()
  }

  @Test(
    "at the highest level, a state is encoded once, unless a type catches an error", arguments: [9, 3 << 20])
  func encodedOnce(bytes: Int) throws {
    final class Counted: Encodable {
      var (bytes, calls) = (0, 0)
      func encode(to encoder: any Encoder) throws {
        calls += 1
        try Data(count: bytes).encode(to: encoder)
      }
    }
    struct Both: Encodable { var first: [Counted], second: Careless? }
    for careless in [nil, Careless()] {
      let counted = Counted()
      counted.bytes = bytes
      var writer = SnapshotWriter()
      writer.countsChunks = false
      let state = Both(first: [counted], second: careless)
      try CodableSnapshotEncoder.write(state, into: &writer)
      #expect(counted.calls == (careless == nil ? 1 : 2))
      var reader = SnapshotReader(writer.writer.bytes)
      let isEqual =
        try TableSnapshot.readFields(from: &reader).fields.tree == CodableValueTree(encoding: state)
      #expect(isEqual)
      try reader.expectEnd()
    }
  }

  /// Returns two old rows as a newer type.
  private func upgraded<Row: Codable & Sendable>(to type: Row.Type) throws -> [Row] {
    var machine = CodableMachine(Holder(held: [Row]()))
    try machine.restore(from: snapshot([["name": "a"], ["name": "b"]]))
    return machine.state.held
  }

  @Test("a type supplies the fields that old data lacks")
  func defaults() throws {
    struct Row: Codable, Equatable, CodableDefaults {
      static var codableDefaults: Row { Row(name: "") }
      var name: String
      var isActive = true
      var color = Color.green
      var price = Decimal(15)
    }
    #expect(try upgraded(to: Row.self) == [Row(name: "a"), Row(name: "b")])
  }

  @Test("a field without a default is named in the error, with the fix")
  func withoutDefaults() throws {
    enum Size: Codable, CodableDefaults {
      case small, large
      static var codableDefaults: Size { .large }
    }
    struct Row: Codable {
      var name: String
      var isActive = true
      var size: Size
      var note: String?
    }
    struct Priced: Codable {
      var name: String
      var price = Decimal(15)
    }
    struct Sized: Codable { var name: String, size: Size, note: String? }
    #expect(try upgraded(to: Sized.self).map(\.size) == [.large, .large])
    let refusal = #expect(throws: MalformedBytes.self) { try upgraded(to: Row.self) }?.reason ?? ""
    #expect(refusal.hasPrefix("old data lacks Row.isActive, and") && refusal.contains("to CodableDefaults"))
    let reason = #expect(throws: MalformedBytes.self) { try upgraded(to: Priced.self) }?.reason ?? ""
    #expect(
      reason.contains("'held.0.price': old data lacks") && reason.hasSuffix("Priced to CodableDefaults"))
  }

  @Test("a snapshot of which no field fits is refused")
  func foreign() throws {
    var other = CodableMachine(Motto())
    try other.restore(from: other.snapshotBytes())
    let error = #expect(throws: MalformedBytes.self) { try other.restore(from: snapshot(1)) }
    #expect(error?.reason.hasSuffix("Motto has none of its fields (held)") == true)
  }

  @Test("an outcome may be a Result, and other outcomes keep their bytes")
  func outcomes() throws {
    enum Refusal: Error, Codable { case empty }
    func copy<Value>(_ value: Value) throws -> Value {
      try CodableValueTree(encoding: CodableOutcomeWrapper(value)).decode(CodableOutcomeWrapper<Value>.self)
        .value
    }
    for result: Result<Int?, Refusal> in [.success(1), .success(nil), .failure(.empty)] {
      #expect(try copy(result) == result)
    }
    try copy(Result<Void, Refusal>.success(())).get()
    #expect(
      CodableOutcomeWrapper<Result<Void, Refusal>>.isPossible
        && !CodableOutcomeWrapper<Result<Int, any Error>>.isPossible)
    typealias Outcome = CodableMachine<Ledger>.Outcome
    for (value, bytes): (Int?, Bytes) in [(nil, [1]), (7, [5, 7])] {
      #expect(try Outcome(decoding: bytes).value == value && Outcome(value).encoded() == bytes)
    }
  }

  @Test("a difference names its first field")
  func difference() {
    let cases: [([String: [Double]], String?)] = [
      (["a": [.nan, 1]], nil), (["a": [.nan, 2], "b": []], "'held.a.1': expected 1.0, actual 2.0"),
      (["a": [.nan]], "'held.a.1': expected 1.0, actual nothing"),
      ([:], "'held.a': expected a list, actual nothing"),
    ]
    for (actual, text) in cases {
      let found = CodableStateDiff(expected: snapshot(["a": [Double.nan, 1]]), actual: snapshot(actual))
      #expect(found?.description == text.map { "the states differ first at " + $0 })
    }
  }
}
