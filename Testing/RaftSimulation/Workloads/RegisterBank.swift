import RaftCore
import RaftReplica
import RaftStore

/// The default state machine for simulations. It holds numbered registers that clients can write, compare and
/// set, add to, and read.
package struct RegisterBank: StateMachine {
  /// A command that changes a register.
  package enum Command: ByteCodable, Hashable {
    /// Sets the register.
    case write(key: UInt8, value: UInt64)
    /// Sets the register if it holds `expected`.
    case compareAndSet(key: UInt8, expected: UInt64, value: UInt64)
    /// Adds to the register.
    case add(key: UInt8, amount: UInt64)

    /// Encodes the command.
    package func encode(into writer: inout ByteWriter) {
      switch self {
      case .write(let key, let value):
        writer.write(1 as UInt8)
        writer.write(key)
        writer.write(value)
      case .compareAndSet(let key, let expected, let value):
        writer.write(2 as UInt8)
        writer.write(key)
        writer.write(expected)
        writer.write(value)
      case .add(let key, let amount):
        writer.write(3 as UInt8)
        writer.write(key)
        writer.write(amount)
      }
    }

    /// Decodes a command.
    package init(from reader: inout ByteReader) throws(MalformedBytes) {
      let kind = try reader.readUInt8()
      let key = try reader.readUInt8()
      switch kind {
      case 1: self = .write(key: key, value: try reader.readUInt64())
      case 2:
        self = .compareAndSet(key: key, expected: try reader.readUInt64(), value: try reader.readUInt64())
      case 3: self = .add(key: key, amount: try reader.readUInt64())
      default: throw MalformedBytes("a register command is 1, 2 or 3", offset: 0)
      }
    }
  }

  /// A query for a register's value.
  package struct Query: Hashable, Sendable {
    /// The number of the register.
    package var key: UInt8

    /// Creates a query for register `key`.
    package init(key: UInt8) { self.key = key }
  }

  /// The number of registers.
  package static let count = 16

  /// The registers, followed by the last time and a flag that says whether time has ever gone back.
  private var numbers = [UInt64](repeating: 0, count: RegisterBank.count + 2)
  private var state: MachineState?
  private var view: MachineStateView?

  /// Creates a bank in which all registers are 0.
  package init() {}

  private subscript(number: Int) -> UInt64 {
    get {
      guard state != nil || view != nil else { return numbers[number] }
      let bytes = state?.get([UInt8(number)]) ?? view?.get([UInt8(number)])
      return bytes.flatMap { try? UInt64(decoding: $0) } ?? 0
    }
    set {
      if let state { state.put(newValue.encoded(), for: [UInt8(number)]) } else { numbers[number] = newValue }
    }
  }

  /// The last register, which the workload leaves alone.
  var unused: UInt64 {
    get { self[Self.count - 1] }
    set { self[Self.count - 1] = newValue }
  }

  private var lastTime: UInt64 {
    get { self[Self.count] }
    set { self[Self.count] = newValue }
  }

  /// Whether time in the log has ever gone back.
  package private(set) var didTimeGoBack: Bool {
    get { self[Self.count + 1] == 1 }
    set { self[Self.count + 1] = newValue ? 1 : 0 }
  }

  /// Changes a register and returns its new value. A `compareAndSet` returns 1 if it succeeded, and 0
  /// otherwise.
  package mutating func apply(_ command: Command, at context: ApplyContext) -> UInt64 {
    if context.time < lastTime { didTimeGoBack = true }
    lastTime = context.time
    switch command {
    case .write(let key, let value):
      self[Int(key)] = value
      return value
    case .compareAndSet(let key, let expected, let value):
      guard self[Int(key)] == expected else { return 0 }
      self[Int(key)] = value
      return 1
    case .add(let key, let amount):
      self[Int(key)] &+= amount
      return self[Int(key)]
    }
  }

  /// Returns the value of a register.
  package func read(_ query: Query) -> UInt64 { self[Int(query.key)] }

  /// Writes all registers.
  package func snapshot(into writer: inout SnapshotWriter) {
    for number in numbers.indices { writer.write(self[number]) }
  }

  /// Replaces the registers with those of a snapshot.
  ///
  /// - Throws: `MalformedBytes` if the snapshot is malformed.
  package mutating func restore(from reader: inout SnapshotReader) throws(MalformedBytes) {
    for number in numbers.indices { self[number] = try reader.read() }
  }
}

extension RegisterBank: StoredStateMachine {
  /// Stores the registers in `state` from now on.
  package mutating func keep(in state: MachineState) { self.state = state }

  /// Returns the registers as seen through `view`.
  package func frozen(in view: MachineStateView) -> RegisterBank {
    var bank = RegisterBank()
    bank.view = view
    return bank
  }
}
