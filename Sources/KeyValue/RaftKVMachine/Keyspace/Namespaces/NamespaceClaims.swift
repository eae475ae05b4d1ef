import RaftCore
import RaftText

/// The namespaces that a cluster doesn't serve because of a split. It needs feature level 11, and is one record of ``StoredSettings``.
package struct NamespaceClaims: Hashable, Sendable {
  /// The claim of another cluster to a namespace.
  package struct Claim: Hashable, Sendable {
    package enum State: UInt8, Sendable {
      /// The split hasn't ended.
      case frozen = 1
      /// The data is deleted here, or is about to be.
      case moved
      /// The data is still here, because it may be all that is left of some writes.
      case kept
    }

    package var state: State
    package let site: String
    package let cluster: ClusterID
  }

  /// The most namespaces that an operator can open by name.
  static var reopenedMax: Int { 1_024 }

  /// The namespaces that differ from the ``rest``, in the order of their bytes. Those without a claim are open.
  private var entries: [Entry] = []
  /// The claim to all other namespaces, in a cluster that has split off.
  package private(set) var rest: Claim?
  /// The ID of the latest split that is known to have committed.
  package internal(set) var latestCommitted: UInt64 = 0
  /// The step of a split that was applied last. Every later configuration repeats it.
  var latestStep: (id: UInt64, phase: Split.Phase)? {
    get { Split.Phase(rawValue: stepPhase).map { (stepID, $0) } }
    set { (stepID, stepPhase) = (newValue?.id ?? 0, newValue?.phase.rawValue ?? 0) }
  }
  private var stepID: UInt64 = 0
  private var stepPhase: UInt8 = 0
  /// The stored key with which ``NamespacePruner`` goes on; nil if nothing of a moved namespace is left.
  var cursor: Bytes?
  /// Whether backups wait for that, and whether they go on by themselves afterwards.
  var holdsBackups = false
  var resumesBackups = false
  /// The users that have left with their namespaces, so that a login can learn where they are. It needs feature level 12.
  var movedUsers: [MovedUser] = []

  struct MovedUser: Hashable, Sendable {
    let name: Bytes
    /// The first of its namespaces.
    let namespace: Bytes
    /// The encoded user, without any rules.
    let record: Bytes
  }

  private struct Entry: Hashable, Sendable {
    let name: Bytes
    var claim: Claim?
  }

  package init() {}

  /// Whether all namespaces are open.
  package var isEmpty: Bool { entries.isEmpty && rest == nil }
  var count: Int { entries.count }
  var frozenNames: [Bytes] { entries.filter { $0.claim?.state == .frozen }.map(\.name) }
  /// The closed namespaces whose data must stay, in the order of their bytes.
  var preservedNames: [Bytes] { entries.filter { $0.claim != nil && $0.claim?.state != .moved }.map(\.name) }
  /// Whether data of moved namespaces is still being deleted.
  package var isPruning: Bool { cursor != nil }
  /// The namespaces that are named, each with its claim; nil for an open one.
  package var named: [(name: Bytes, claim: Claim?)] { entries.map { ($0.name, $0.claim) } }

  /// The claim to a namespace; nil if it is open.
  package internal(set) subscript(namespace: Bytes) -> Claim? {
    get {
      let position = position(of: namespace)
      return position < entries.count && entries[position].name == namespace ? entries[position].claim : rest
    }
    set {
      let position = position(of: namespace)
      if position < entries.count, entries[position].name == namespace { entries.remove(at: position) }
      if newValue != rest { entries.insert(Entry(name: namespace, claim: newValue), at: position) }
      if newValue == nil { movedUsers.removeAll { $0.namespace == namespace } }
    }
  }

  private func position(of namespace: Bytes) -> Int {
    entries.indices.partitionPoint { !LexicographicMemberOrder.precedes(entries[$0].name, namespace) }
  }

  func preserves(_ namespace: Bytes) -> Bool { self[namespace].map { $0.state != .moved } ?? false }

  /// Opens the frozen namespaces, and gives those without another owner to the parent.
  mutating func takeFrozen(leavingRestTo parent: Claim) {
    for position in entries.indices {
      let claim = entries[position].claim ?? parent
      entries[position].claim =
        claim.state == .frozen ? nil : Claim(state: .moved, site: claim.site, cluster: claim.cluster)
    }
    (rest, movedUsers) = (rest ?? parent, [])
  }

  /// Returns the error for a request to a namespace; nil if it is open.
  ///
  /// - Parameter isWhole: Whether the error stands for the whole request. Only then may it invite a retry.
  package func refusal(of namespace: Bytes, isWhole: Bool = true) -> CommandError? {
    guard let claim = self[namespace] else { return nil }
    let subject = "namespace \(namespace.quotedName)"
    guard claim.state != .frozen else {
      return CommandError(
        "\(isWhole ? CommandError.movingCode : CommandError.closedCode)\(subject) is moving to the site '\(claim.site)'"
      )
    }
    return CommandError(
      "\(CommandError.closedCode)\(subject) belongs to the site '\(claim.site)' (cluster \(claim.cluster)) since a split; "
        + "connect to the nodes of that site\(claim == rest ? ", or for a new namespace, see raftnode namespaces reopen --help" : "")"
    )
  }
}

extension CommandError {
  fileprivate static var movingCode: String { "TRYAGAIN not executed: " }
  fileprivate static var closedCode: String { "CLOSED " }

  /// The explanation, if the error says that a namespace is frozen, and that nothing was done.
  package var reasonOfMove: String? { rest(after: Self.movingCode) }
  /// The explanation, if the error says that another cluster owns a namespace.
  package var reasonOfClosure: String? { rest(after: Self.closedCode) }

  package var isAboutSplit: Bool { reasonOfMove ?? reasonOfClosure != nil }

  private func rest(after code: String) -> String? {
    text.utf8.starts(with: (code + "namespace ").utf8) ? String(text.dropFirst(code.count)) : nil
  }
}

extension NamespaceClaims.Claim: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(state.rawValue)
    writer.write(site)
    writer.write(cluster.rawValue)
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    guard let state = State(rawValue: try reader.readUInt8()) else {
      throw MalformedBytes("the state of a claim must be 1 to 3", offset: reader.offset)
    }
    self.init(state: state, site: try reader.readString(), cluster: ClusterID(try reader.readUInt64()))
  }
}

extension NamespaceClaims: ByteCodable {
  package func encode(into writer: inout ByteWriter) {
    writer.write(UInt32(entries.count))
    for entry in entries {
      writer.write(entry.name)
      entry.claim.encode(into: &writer)
    }
    rest.encode(into: &writer)
    for number in [latestCommitted, stepID] { writer.write(number) }
    writer.write(stepPhase)
    writer.write(cursor != nil)
    writer.write(cursor ?? [])
    for flag in [holdsBackups, resumesBackups] { writer.write(flag) }
    for user in movedUsers { for field in [user.name, user.namespace, user.record] { writer.write(field) } }
  }

  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    for _ in 0..<(try reader.readCount(elementBytes: 5)) {
      let entry = Entry(name: try reader.readBytes(), claim: try Claim?(from: &reader))
      guard entries.last.map({ LexicographicMemberOrder.precedes($0.name, entry.name) }) ?? true else {
        throw MalformedBytes("the claimed namespaces are not in order", offset: reader.offset)
      }
      entries.append(entry)
    }
    rest = try Claim?(from: &reader)
    (latestCommitted, stepID, stepPhase) = (
      try reader.readUInt64(), try reader.readUInt64(), try reader.readUInt8()
    )
    let (isPruning, key) = (try reader.readBool(), try reader.readBytes())
    cursor = isPruning ? key : nil
    (holdsBackups, resumesBackups) = (try reader.readBool(), try reader.readBool())
    while reader.remaining > 0 {
      movedUsers.append(
        try MovedUser(name: reader.readBytes(), namespace: reader.readBytes(), record: reader.readBytes()))
    }
  }
}
