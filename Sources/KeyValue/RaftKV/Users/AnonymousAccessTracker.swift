import RaftServer
import RaftTransport

/// Keeps a node's ``AnonymousAccess`` current with its users, and saves what they require. Use it on the node's loop.
final class AnonymousAccessTracker {
  private weak var replica: KeyValueReplica?
  private let summary: KeyValueFastPaths?
  private var detector: LostUsersDetector
  private var latest: AnonymousAccess
  private var usersEdition: Int?

  /// - Parameter didChange: Called when the users have changed.
  init(of replica: KeyValueReplica, didChange: @escaping () -> Void) {
    (self.replica, summary) = (replica, replica.shortcuts as? KeyValueFastPaths)
    detector = LostUsersDetector(saved: replica.loginRequirementFile?.read() ?? .noUsers)
    latest = AnonymousAccess(hasKey: replica.isProtected, users: nil)
    update()
    var notifiedEdition = summary?.usersEdition
    replica.alsoWhenApplied { [weak self, summary] in
      guard notifiedEdition != summary?.usersEdition else { return }
      notifiedEdition = summary?.usersEdition
      self?.update()
      didChange()
    }
  }

  var current: AnonymousAccess {
    update()
    return latest
  }

  func source(of connection: StreamConnection) -> ClientSource {
    replica?.clientTrust.source(of: connection) ?? []
  }

  private func update() {
    guard let replica, usersEdition != summary?.usersEdition else { return }
    usersEdition = summary?.usersEdition
    latest.users = summary?.users.map { AnonymousAccess.Users($0) }
    guard let users = summary?.users else { return }
    let saved = detector.saved
    detector.note(users, life: replica.stateLife)
    latest.lost = detector.lost
    if detector.saved != saved { replica.save(detector.saved) }
  }
}

extension AnonymousAccess.Users {
  init(_ table: UserTable) {
    self.init()
    (exist, hasAdministrator) = (table.isTouched, table.hasAdministrator)
    (isDefaultOpen, isDefaultExplicit) = (table.isDefaultOpen, table.isDefaultExplicit)
  }
}
