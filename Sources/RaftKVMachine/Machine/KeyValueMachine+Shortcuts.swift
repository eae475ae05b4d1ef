import RaftCore
import RaftServer
import RaftStore

extension KeyValueMachine: MachineWithShortcuts {
  /// The budget of a read on the loop's thread, about 3 ms on a slow processor.
  ///
  /// A read gets twice as much, and counts as too long if it uses more than this. Counter-example to waiting for a
  /// refusal: some commands visit only as many records as the budget allows, and would answer with fewer.
  static var briefUnits: Int { 8 << 20 }

  package static var shortcuts: MachineShortcuts<Self> {
    MachineShortcuts(
      summarizeRarely: { $0.rareSummary }, summarize: { $0.summary(after: $1) },
      readBriefly: { $0.readBriefly($1) },
      detach: { $0.detached(in: $1, pausing: $2) },
      resume: { $0.keyspace.rules = Rules(ApplyContext(revision: 0, time: 0, level: $1)) })
  }

  /// The users and settings must be current. Counter-example to having no users while a script runs: the node takes its cluster for an
  /// open one, and lets anyone change its members.
  private func summary(after rare: @escaping MachineShortcuts<Self>.Summary) -> MachineShortcuts<Self>.Summary
  {
    { [users, settings, revision = keyspace.revision] query in
      switch query {
      case .users: return .users(users)
      case .position: return .position(revision)
      default:
        let answer = rare(query)
        guard case .figures(var figures) = answer else { return answer }
        figures.settings = settings
        return .figures(figures)
      }
    }
  }

  private var rareSummary: MachineShortcuts<Self>.Summary {
    { [figures = answer(.figures), backups = answer(.backups)] query in
      switch query {
      case .figures: figures
      case .backups: backups
      default: nil
      }
    }
  }

  /// Answers a query, or the first calls of one, within the small budget. Returns nil if the first call exceeds it.
  package func readBriefly(_ query: KeyValueQuery) -> KeyValueAnswer? {
    let answer =
      if case .by(let login, let query) = query {
        answer(query, by: login, isBrief: true)
      } else if users.isOpen {
        answer(query, isBrief: true)
      } else {
        answer(query, by: .anonymous, isBrief: true)
      }
    if case .replies(let replies) = answer, replies.isEmpty { return nil }
    return answer
  }

  /// Whether a login may run every command on every key.
  package func isUnrestricted(_ login: Login) -> Bool { users.isUnrestricted(login) }

  /// Lends `body` what `GET` would return, if that is a string of at most `bytesMax` bytes. It checks no rights.
  package func readString(
    _ key: UnsafeRawBufferPointer, in namespace: UnsafeRawBufferPointer, bytesMax: Int,
    _ body: (UnsafeRawBufferPointer) -> Void
  ) -> PlainRead {
    // A longer value could exceed the lowest limit on work or on memory.
    let limit = min(bytesMax, 512 << 10, settings[.replyLimit] - Reply.overheadBytes)
    return keyspace.readPlainly(key, in: namespace, bytesMax: limit, body)
  }

  /// Returns a copy for queries on another thread. Unlike ``frozen(in:)``, it keeps the revision and the positions of
  /// scans.
  package func detached(in view: MachineStateView?, pausing pause: (@Sendable () -> Void)? = nil)
    -> KeyValueMachine
  {
    var copy = self
    if let view { copy.keyspace.backend = NodeBackend(view) }
    copy.keyspace.backend.pause = pause
    // While the copy shared them, the next write would have to copy them.
    (copy.keyspace.history, copy.keyspace.messages) = (ChangeHistory(), ChangeHistory())
    return copy
  }
}

extension UserTable {
  /// Whether a login may run every command on every key.
  package func isUnrestricted(_ login: Login) -> Bool {
    login.isAnonymous && isOpen || entry(for: login)?.rights.isUnrestricted == true
  }
}
