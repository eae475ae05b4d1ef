import RaftCore
import RaftStateMachine

/// An error reply that tells a connection what to do next.
///
/// Outcomes are stored in sessions, and are the same in all versions, so a signal travels as a ``Reply/error(_:)``.
/// The spellings in this file are therefore a format, not messages, and must never change. All other code creates
/// and inspects signals through this type, and can reword its errors freely.
///
/// A script can return any error, so a connection only acts on a signal that no script can have written. Only commands
/// that wait are checked for these cases. ``Reply/isOverBudget`` finds the signal of a limit.
package enum ConnectionSignalReply: Hashable, Sendable {
  /// A stream has no entries yet. The client waits for those after these IDs, and never sees this reply.
  case waiting(after: [Bytes])
  /// The key holds a value of another kind.
  case wrongType
  /// The consumer group doesn't exist.
  case noGroup

  fileprivate static let waitingCode = "WAITING "
  fileprivate static let wrongTypeCode = "WRONGTYPE "
  fileprivate static let noGroupCode = "NOGROUP "
  fileprivate static let overSettingCode = "ERR not executed, over a limit: "
}

extension CommandError {
  /// The error for the limit on work.
  package static var tooMuchWork: Self {
    Self("ERR not executed: this command and those sent together with it take too much work at once")
  }

  /// The error for the limit on answers.
  static var answersTooLong: Self {
    Self(
      "ERR not executed: this command and those sent together with it answer more than "
        + "\(ReplySizeLimit.entryBytes) bytes")
  }

  /// Returns the error for a limit from feature level 6 on, which names the setting.
  static func over(_ setting: ClusterSetting, of settings: ClusterSettings) -> Self {
    let what =
      switch setting {
      case .workLimit: "it takes too much work"
      case .replyLimit: "the reply is too long"
      case .valueLimit: "a value is too long"
      default: "it needs too much memory"
      }
    let limit = setting.text(of: settings[setting]) + (setting.kind == .bytes ? " bytes" : "")
    let source = "raftnode config set \(setting.name)" + (settings.isOwn(setting) ? " --namespace" : "")
    return Self(ConnectionSignalReply.overSettingCode + "\(what) (the limit is \(limit), set by \(source))")
  }

  /// Returns the error for the limit on all memory of a command.
  static func overMemory(of bytes: Int) -> Self {
    Self(
      ConnectionSignalReply.overSettingCode
        + "it needs too much memory (the limit is \(bytes) bytes, set by the memory of the smallest member)")
  }

  /// The error for a read that has given way to other work.
  static var noFreeMemory: Self {
    Self(
      ConnectionSignalReply.overSettingCode
        + "the node has too little free memory (try again, or ask for less)")
  }

  /// The error for ``ConnectionSignalReply/wrongType``.
  static var wrongType: Self { wrongType("Operation against a key holding the wrong kind of value") }

  /// Returns an error for ``ConnectionSignalReply/wrongType`` with another message.
  static func wrongType(_ message: String) -> Self { Self(ConnectionSignalReply.wrongTypeCode + message) }

  /// Returns an error for ``ConnectionSignalReply/noGroup``.
  package static func noGroup(_ message: String) -> Self { Self(ConnectionSignalReply.noGroupCode + message) }

  /// Whether it says that the data has reached a limit, or that the user lacks a permission.
  package var isAboutFullData: Bool { text.utf8.starts(with: "OOM ".utf8) }
  package var isAboutPermission: Bool { text.utf8.starts(with: "NOPERM ".utf8) }

  /// The text without the general code `ERR`, for quoting it in another error.
  package var message: String { text.utf8.starts(with: "ERR ".utf8) ? String(text.dropFirst(4)) : text }
}

extension Reply {
  /// Returns the reply for ``ConnectionSignalReply/waiting(after:)``.
  ///
  /// - Parameter delay: The ``retryDelay``.
  static func waiting(from ids: [String], retryingAfter delay: Int64? = nil) -> Reply {
    .error(ConnectionSignalReply.waitingCode + ids.joined(separator: " ") + (delay.map { " @\($0)" } ?? ""))
  }

  /// The milliseconds after which a waiting command must run again, even if its keys haven't changed.
  package var retryDelay: UInt64? {
    guard isWaiting, case .error(let text) = self, let at = text.utf8.lastIndex(of: UInt8(ascii: "@")) else {
      return nil
    }
    return UInt64(text[at...].dropFirst())
  }

  /// The signal in the reply; nil for all other replies.
  package var signal: ConnectionSignalReply? {
    guard case .error(let error) = self else { return nil }
    // Scripts choose their errors, and comparing strings of combining characters takes quadratic time.
    let text = error.utf8
    if text.starts(with: ConnectionSignalReply.waitingCode.utf8) {
      return .waiting(
        after: text.prefix { $0 != UInt8(ascii: "@") }.split(separator: 0x20).dropFirst().map { Bytes($0) })
    }
    if text.starts(with: ConnectionSignalReply.wrongTypeCode.utf8) { return .wrongType }
    return text.starts(with: ConnectionSignalReply.noGroupCode.utf8) ? .noGroup : nil
  }

  /// Whether the command did not run because of a limit, and neither did those after it. It may succeed if it runs on
  /// its own.
  @inlinable package var isOverBudget: Bool { if case .error = self { namesLimit } else { false } }

  @usableFromInline var namesLimit: Bool { isOverFixedLimit || isOverSetting }

  /// Whether it has the spelling of a limit from feature level 6 on.
  var isOverSetting: Bool {
    if case .error(let text) = self {
      text.utf8.starts(with: ConnectionSignalReply.overSettingCode.utf8)
    } else {
      false
    }
  }

  /// Whether it has one of the earlier spellings of a limit.
  var isOverFixedLimit: Bool {
    guard case .error(let text) = self else { return false }
    return text.utf8.elementsEqual(CommandError.tooMuchWork.text.utf8)
      || text.utf8.elementsEqual(CommandError.answersTooLong.text.utf8)
  }

  /// Whether the signal is ``ConnectionSignalReply/waiting(after:)``. It doesn't read the IDs, because a script can make up
  /// any number of them.
  package var isWaiting: Bool {
    if case .error(let text) = self {
      text.utf8.starts(with: ConnectionSignalReply.waitingCode.utf8)
    } else {
      false
    }
  }

  /// The reply for transactions and scripts, where commands can't wait.
  package var withoutWaiting: Reply { isWaiting ? .nullArray : self }
}
