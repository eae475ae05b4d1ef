import RaftCore
import RaftServer

// The commands that can make the data grow. A node rejects them once its data has reached the limit.

extension Words {
  var mayGrowData: Bool {
    guard !isEmpty, let info = CommandTable.command(of: self) else { return false }
    return info.mayGrowData || info.part(for: self).mayGrowData
  }
}

extension KeyValueCommand {
  var mayGrowData: Bool {
    switch self {
    case .put: true
    case .delete, .tick, .users, .backup: false
    case .by(_, let command): command.mayGrowData
    case .run(let calls, _):
      calls.contains { $0.arguments.mayGrowData }
    case .change(let changes): changes.contains { $0.action != .delete }
    }
  }
}

extension ClientOperation {
  /// The error for an operation that the node rejects while its data is full; nil if it accepts the
  /// operation.
  ///
  /// An earlier copy of a session's write may have run. Only other writes are certain to have no effect.
  var refusalWhenFull: ReplicaError? {
    switch self {
    case .write(let command) where command.mayGrowData: .notExecuted(.dataFull)
    case .writeOnce(let command, _) where command.mayGrowData: .unknown(.dataFull)
    default: nil
    }
  }
}
