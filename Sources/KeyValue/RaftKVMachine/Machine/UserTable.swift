import RaftCore
import RaftStateMachine
import RaftText

/// All users of the cluster, with compiled rules. The table is part of the replicated state, and cheap to
/// copy.
public struct UserTable: Sendable {
  /// The maximum size of all users in bytes, as stored.
  static let bytesMax = 256 << 10

  /// A user with compiled rules.
  package final class Entry: Sendable {
    package let user: User
    package let userPermissions: UserPermissions

    init(_ user: User, _ userPermissions: UserPermissions? = nil) {
      self.user = user
      self.userPermissions = userPermissions ?? UserPermissions(user)
    }
  }

  final class TableVersionToken: Sendable {}

  private static let untouchedDefault = Entry(.untouchedDefault)
  private static let keyHolder: Entry = {
    var user = User.untouchedDefault
    user.name = Login.keyHolder.user
    user.flags = [.on, .allDatabases]
    return Entry(user)
  }()

  /// The users that have ever been changed, in the order of their names.
  private var entries: [Entry] = []
  private var bytes = 0
  /// An object that copies of the table share until one of them changes.
  private(set) var identity = TableVersionToken()
  private var defaultEntry = untouchedDefault
  /// `default` as a client without a login gets it, if that is less than its stored rules.
  private var guestEntry: Entry?
  /// Whether every connection has all permissions without a login.
  package private(set) var isOpen = true
  /// The namespaces that have an owner, in the order of their bytes.
  package private(set) var ownedNamespaces: [Bytes] = []
  /// The namespaces that have lost their last owner, in the same order. They stay closed to clients without a login.
  private(set) var ownerlessNamespaces: [Bytes] = []

  /// Creates the initial table, in which no user has been changed.
  package init() {}

  /// Creates a table with a single user, which isn't stored anywhere.
  package init(only user: User) {
    entries = [Entry(user)]
    noteDefault()
  }

  /// Reads the users that are stored in `backend`.
  package init(in backend: NodeBackend) {
    backend.scan(from: StoredTable.users.prefix, to: StoredTable.users.end) { key, record in
      var reader = ByteReader(record)
      // An unreadable record counts as a user that is off. If the one of `default` were skipped, every client
      // would have access.
      let user = (try? User(from: &reader)) ?? User(name: Bytes(key.dropFirst(StoredTable.prefixBytes)))
      entries.append(Entry(user))
      bytes += record.count
      return true
    }
    ownerlessNamespaces = backend.get(StoredSettings.ownerlessKey).flatMap(Self.namespaces(in:)) ?? []
    noteDefault()
  }

  /// Whether there are any users besides an unchanged `default`.
  package var isTouched: Bool { !entries.isEmpty }

  /// Whether `default` has ever been changed.
  package var isDefaultStored: Bool { defaultEntry !== Self.untouchedDefault }

  /// Whether `default` is on, and has no password.
  package var isDefaultOpen: Bool { defaultEntry.user.isOn && defaultEntry.user.hasNoPassword }

  /// Whether the stored rules of `default` allow everything without a password.
  package var isDefaultUnrestricted: Bool { isDefaultOpen && defaultEntry.userPermissions.isUnrestricted }

  /// Whether an admin has chosen what clients without a login may do.
  package var isDefaultExplicit: Bool {
    isDefaultOpen && defaultEntry.user.isExplicit(with: defaultEntry.userPermissions)
  }

  /// The users in the order of their names.
  package var all: [User] {
    let users = entries.map(\.user)
    guard defaultEntry === Self.untouchedDefault else { return users }
    let position = users.firstIndex { User.defaultName.lexicographicallyPrecedes($0.name) } ?? users.count
    return users[..<position] + [defaultEntry.user] + users[position...]
  }

  /// Whether there is an administrator with a password.
  package var hasAdministrator: Bool {
    entries.contains { $0.user.isOn && !$0.user.passwords.isEmpty && $0.userPermissions.isAdministrator }
  }

  /// Whether there is an administrator, with or without a password.
  private var canBeChanged: Bool {
    hasAdministrator
      || (entries + [defaultEntry]).contains {
        $0.user.isOn && $0.user.hasNoPassword && $0.userPermissions.isAdministrator
      }
  }

  package subscript(name: Bytes) -> Entry? {
    if name == User.defaultName { return defaultEntry }
    let position = position(of: name)
    return position < entries.count && entries[position].user.name == name ? entries[position] : nil
  }

  /// Returns the user of a login, or nil if the login isn't valid, or no longer valid.
  package func entry(for login: Login) -> Entry? {
    let entry = storedEntry(for: login)
    return entry === defaultEntry ? guestEntry ?? entry : entry
  }

  /// The same without the limits that an admin's existence puts on `default`.
  func storedEntry(for login: Login) -> Entry? {
    if login.generation == .max, login == .keyHolder { return Self.keyHolder }
    guard let entry = self[login.user], entry.user.isOn else { return nil }
    guard entry.user.hasNoPassword || login.generation >= max(entry.user.firstValidGeneration, 1) else {
      return nil
    }
    return entry
  }

  /// Returns the permissions of a login, which are ``UserPermissions/beforeLogin`` if it isn't valid.
  package func userPermissions(of login: Login) -> UserPermissions {
    entry(for: login)?.userPermissions ?? .beforeLogin
  }

  private func position(of name: Bytes) -> Int {
    entries.indices.partitionPoint { !entries[$0].user.name.lexicographicallyPrecedes(name) }
  }

  private mutating func noteDefault() {
    let position = position(of: User.defaultName)
    let isStored = position < entries.count && entries[position].user.name == User.defaultName
    defaultEntry = isStored ? entries[position] : Self.untouchedDefault
    ownedNamespaces = Set(entries.compactMap(\.userPermissions.ownedNamespace)).sorted(
      by: LexicographicMemberOrder.precedes)
    guestEntry = nil
    // As an owner, `default` is confined already, and must reach its own namespace.
    if isDefaultOpen, !isDefaultExplicit, defaultEntry.user.ownedNamespace == nil, hasAdministrator {
      let user = defaultEntry.user
      let permissions = UserPermissions(
        asGuest: user, defaultEntry.userPermissions, closed: ownedNamespaces + ownerlessNamespaces)
      guestEntry = Entry(user, permissions)
    }
    isOpen = isDefaultUnrestricted && guestEntry == nil
  }

  /// A namespace that `default` owns isn't closed to it, so that one doesn't count.
  private func namespaces(losingOwnersIn changed: UserTable) -> [Bytes] {
    let kept = Set(changed.ownedNamespaces)
    return ownedNamespaces.filter { !kept.contains($0) && $0 != defaultEntry.user.ownedNamespace }
  }

  // MARK: - Changing

  /// Applies changes at a revision, either all of them or none.
  ///
  /// - Parameter keepsClosed: Whether namespaces that lose their last owner become ``ownerlessNamespaces``.
  /// - Returns: Whether all users were as expected.
  /// - Throws: ``CommandError`` if there would be too many users, or no administrator.
  mutating func make(
    _ changes: [UserChange], at index: UInt64, keepsClosed: Bool, in backend: inout NodeBackend
  ) throws(CommandError) -> Bool {
    guard changes.allSatisfy({ expectedGeneration(of: $0.name) == $0.expected }) else { return false }
    // Compiled rules take a hundred times as much memory as their text.
    guard changes.allSatisfy({ $0.user?.encoded().count ?? 0 <= Self.bytesMax }) else { throw .tooManyUsers }
    var changed = self
    var records: [(key: Bytes, record: Bytes?)] = []
    for change in changes {
      let record = changed.replace(change, at: index)
      records.append((Self.key(of: change.name), record))
    }
    guard changed.bytes <= max(Self.bytesMax, bytes) else { throw .tooManyUsers }
    changed.noteDefault()
    var ownerless = Set(ownerlessNamespaces + (keepsClosed ? namespaces(losingOwnersIn: changed) : []))
      .subtracting(changed.ownedNamespaces).sorted(by: LexicographicMemberOrder.precedes)
    let room = NamespaceTable.ownedCountMax - changed.ownedNamespaces.count
    // Otherwise, a program that gives each of its runs an owner would fill the table.
    if ownerless.count > room { ownerless.removeAll { NamespaceKeyCounts.count(of: $0, in: backend) == 0 } }
    guard ownerless.count <= room else {
      throw CommandError(
        "ERR at most \(NamespaceTable.ownedCountMax) namespaces can have owners"
          + (ownerless.isEmpty ? "" : ", or the keys of former ones; see raftnode namespaces remove --help"))
    }
    // In Redis, a connection can switch `default` off first and create an administrator afterwards. Here,
    // that would permanently lock everyone out.
    guard changed.canBeChanged || !canBeChanged else { throw .noAdministrator }
    for (key, record) in records {
      if let record { backend.put(record, for: key) } else { backend.delete(key) }
    }
    changed.identity = TableVersionToken()
    changed.store(ownerless: ownerless, in: &backend)
    self = changed
    return true
  }

  /// Opens some of the ``ownerlessNamespaces`` to clients without a login.
  mutating func reopen(in backend: inout NodeBackend, where isOpened: (Bytes) -> Bool) {
    store(ownerless: ownerlessNamespaces.filter { !isOpened($0) }, in: &backend)
  }

  private mutating func store(ownerless names: [Bytes], in backend: inout NodeBackend) {
    guard names != ownerlessNamespaces else { return }
    (ownerlessNamespaces, identity) = (names, TableVersionToken())
    noteDefault()
    guard !names.isEmpty else { return backend.delete(StoredSettings.ownerlessKey) }
    var writer = ByteWriter()
    User.write(names, into: &writer)
    backend.put(writer.bytes, for: StoredSettings.ownerlessKey)
  }

  /// Returns the generation that a change to this user must expect.
  package func expectedGeneration(of name: Bytes) -> UInt64 { self[name]?.user.generation ?? 0 }

  /// Replaces or removes a user, and returns the record to store.
  private mutating func replace(_ change: UserChange, at index: UInt64) -> Bytes? {
    let place = position(of: change.name)
    let isThere = place < entries.count && entries[place].user.name == change.name
    let former = isThere ? entries[place].user : change.name == User.defaultName ? .untouchedDefault : nil
    if isThere { bytes -= entries.remove(at: place).user.encoded().count }
    guard var user = change.user else { return nil }
    user.name = change.name
    user.generation = index
    // Once a user gets its first password, connections that never had to provide one must log in.
    let staysIn = former.map { $0.isOn && (!$0.hasNoPassword || user.hasNoPassword) } ?? false
    user.firstValidGeneration = staysIn ? former?.firstValidGeneration ?? index : index
    let record = user.encoded()
    entries.insert(Entry(user), at: place)
    bytes += record.count
    return record
  }
}

extension UserTable: Hashable {
  /// Whether both have the same users.
  public static func == (one: UserTable, other: UserTable) -> Bool {
    one.entries.map(\.user) == other.entries.map(\.user)
  }

  /// Feeds the users into `hasher`.
  public func hash(into hasher: inout Hasher) { hasher.combine(entries.map(\.user)) }
}

extension CommandError {
  fileprivate static var tooManyUsers: Self {
    Self("ERR all users together would take more than \(UserTable.bytesMax) bytes")
  }
}

extension CommandError {
  fileprivate static var noAdministrator: Self {
    Self(
      "ERR nobody could change users any more; first make an administrator: "
        + "ACL SETUSER name on >password ~* &* +@all")
  }
}

extension UserTable {
  /// Returns the stored key of a user.
  private static func key(of name: Bytes) -> Bytes { StoredTable.users.prefix + name }

  /// Reads the record of the ``ownerlessNamespaces``. Returns nil if it's invalid.
  static func namespaces(in record: Bytes) -> [Bytes]? {
    var reader = ByteReader(record)
    guard let names = try? User.list(from: &reader), reader.remaining == 0 else { return nil }
    return names.count <= NamespaceTable.ownedCountMax ? names : nil
  }

  /// Whether a pair of a snapshot is a user that this version can read.
  static func isReadable(_ key: Bytes, _ value: Bytes) -> Bool {
    var reader = ByteReader(value)
    guard let user = try? User(from: &reader), (try? reader.expectEnd()) != nil else { return false }
    return Self.key(of: user.name) == key
  }
}
