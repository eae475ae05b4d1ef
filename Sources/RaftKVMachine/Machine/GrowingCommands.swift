import RaftCore

// The commands that can make the data grow. A node rejects them once its data has reached the limit.

extension Words {
  package var mayGrowData: Bool {
    guard !isEmpty, let info = CommandTable.command(of: self) else { return false }
    return info.mayGrowData || info.part(for: self).mayGrowData
  }
}

extension KeyValueCommand {
  package var mayGrowData: Bool {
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
