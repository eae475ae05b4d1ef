import RaftCore
import RaftServer

/// Translates between the JSON requests of an owner and the cluster. As for its Redis clients, its namespace is database 0.
struct JSONOwnerView {
  let namespace: Bytes

  private func place(_ name: Bytes) -> Bytes {
    name == JSONRequest.defaultNamespace || name == [UInt8(ascii: "0")] ? namespace : name
  }

  /// Returns an operation with the owner's namespace in place of the default one.
  func placing(_ operation: ClientOperation) -> ClientOperation {
    switch operation {
    case .write(let command): return .write(placing(command))
    case .writeOnce(let command, let stamp): return .writeOnce(placing(command), stamp)
    case .read(let query): return .read(placing(query))
    case .readStale(let query): return .readStale(placing(query))
    case .watch(var request):
      request.filter.namespace = place(request.filter.namespace)
      return .watch(request)
    default: return operation
    }
  }

  private func placing(_ command: KeyValueCommand) -> KeyValueCommand {
    switch command {
    case .put(let name, let key, let value): return .put(namespace: place(name), key: key, value: value)
    case .delete(let name, let key): return .delete(namespace: place(name), key: key)
    case .change(var changes):
      for index in changes.indices { changes[index].namespace = place(changes[index].namespace) }
      return .change(changes)
    case .run where command.changesSettings: return command.placingSettings(in: namespace, place)
    case .run(let calls, var watched):
      for index in watched.indices { watched[index].namespace = place(watched[index].namespace) }
      return .run(placing(calls), watched: watched)
    default: return command
    }
  }

  private func placing(_ query: KeyValueQuery) -> KeyValueQuery {
    switch query {
    case .get(let name, let key): return .get(namespace: place(name), key: key)
    case .lookup(let name, let key): return .lookup(namespace: place(name), key: key)
    case .page(var page):
      page.namespace = place(page.namespace)
      return .page(page)
    case .run(let calls): return .run(placing(calls))
    default: return query
    }
  }

  private func placing(_ calls: [KeyValueCall]) -> [KeyValueCall] {
    var calls = calls
    for index in calls.indices where !calls[index].isReserved {
      calls[index].namespace = place(calls[index].namespace)
    }
    return calls
  }

  /// Whether ``limiting(_:)`` changes the answer to an operation.
  static func limitsAnswer(to operation: ClientOperation) -> Bool {
    switch operation {
    case .status, .read(.figures): true
    default: false
    }
  }

  /// Returns an answer without what it tells of other namespaces.
  func limiting(_ answer: ClientAnswer) -> ClientAnswer {
    switch answer {
    case .status(let status): return .status(Self.membership(in: status))
    case .read(.success(.figures(let all))):
      var figures = KeyspaceFigures.unknown
      figures.namespaces = all.namespaces.filter { $0.name == namespace }
      figures.settings = all.settings.overridden(
        by: all.record(of: namespace)?.settings ?? NamespaceSettings())
      return .read(.success(.figures(figures)))
    default: return answer
    }
  }

  /// Returns the part of a status with which clients find a node. Sizes, traffic and problems are those of all namespaces.
  private static func membership(in status: NodeStatus) -> NodeStatus {
    var limited = NodeStatus()
    (limited.id, limited.address, limited.role, limited.term) = (
      status.id, status.address, status.role, status.term
    )
    (limited.leaderAddress, limited.clusterID) = (status.leaderAddress, status.clusterID)
    (limited.commitIndex, limited.appliedIndex) = (status.commitIndex, status.appliedIndex)
    (limited.lastIndex, limited.version) = (status.lastIndex, status.version)
    limited.storeName = status.storeName
    (limited.level, limited.silenceMilliseconds) = (status.level, status.silenceMilliseconds)
    (limited.activeSite, limited.fork) = (status.activeSite, status.fork)
    limited.members = status.members.map { member in
      var member = member
      (member.traffic, member.space, member.problems, member.lastWords) = (nil, nil, nil, nil)
      return member
    }
    limited.notes = [
      "An owner sees only the members. The cluster's size, traffic and problems need the role monitor."
    ]
    return limited
  }
}
