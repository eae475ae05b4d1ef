import RaftCore

extension ClusterSetting {
  /// Whether CONFIG SET changes it in Redis. It reaches only those.
  var isOfRedis: Bool { [.valueLimit, .dataLimit, .evictionPolicy, .notices].contains(self) }
}

/// A valid CONFIG SET that changes settings of the cluster, or of an owner's namespace, and so goes through the log.
struct ConfigChange: Hashable, Sendable {
  private(set) var changes: [SettingChange] = []
  /// The request without those settings, which then changes the node's own; nil if there are none.
  private(set) var rest: Words?
  private let ownedNamespace: Bytes?

  /// Returns nil if the request is another one, or invalid.
  init?(_ request: Words, _ server: ServerCommands, _ facts: () -> NodeInfoFields) {
    guard (4..<131).contains(request.count), request.count % 2 == 0, request[0].lowered == "config",
      request[1].lowered == "set"
    else { return nil }
    let facts = facts()
    ownedNamespace = facts.owned?.namespace
    var own: [Bytes] = []
    for place in stride(from: 2, to: request.count, by: 2) {
      let (name, value) = (request[place].lowered, request[place + 1])
      guard let setting = ClusterSetting(named: name),
        ownedNamespace == nil ? setting.isOfRedis : OwnerAuthority.settings.contains(setting)
      else {
        if ownedNamespace == nil, server.settings.fault(in: value, of: name) == nil {
          own += [request[place], value]
        } else if server.setting(name, facts) != value {
          return nil
        }
        continue
      }
      guard let number = try? setting.number(of: value) else { return nil }
      changes.append(SettingChange(setting, to: number))
    }
    guard !changes.isEmpty else { return nil }
    if !own.isEmpty { rest = Words([request[0], request[1]] + own) }
  }

  /// Returns its call, for a client that has selected a namespace.
  func call(selecting namespace: Bytes) -> KeyValueCall {
    guard let ownedNamespace else { return .set(changes, selecting: namespace) }
    return InternalOperationCall.configure(changes.map { $0.placed(in: ownedNamespace) }).call
  }
}
