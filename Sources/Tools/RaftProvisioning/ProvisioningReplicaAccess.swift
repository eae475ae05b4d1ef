import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftServer

/// A node's position in its cluster.
struct ProvisioningNodeInfo: Sendable {
  var address: String
  /// The cluster's ID.
  var cluster: String
  /// The addresses of all members.
  var members: [String]
}

/// The parts of a replica that provisioning needs.
protocol ProvisioningReplicaAccess: Sendable {
  func provisionedNode() async -> ProvisioningNodeInfo
  func answer(_ query: KeyValueQuery, _ consistency: ReadConsistency) async throws -> KeyValueAnswer
  func outcome(of command: KeyValueCommand) async throws -> KeyValueOutcome
}

extension Replica: ProvisioningReplicaAccess where Machine == KeyValueMachine {
  func provisionedNode() async -> ProvisioningNodeInfo {
    let status = await status()
    return ProvisioningNodeInfo(
      address: status.address, cluster: status.clusterID?.description ?? "",
      members: status.members.map(\.address))
  }

  func answer(_ query: KeyValueQuery, _ consistency: ReadConsistency) async throws -> KeyValueAnswer {
    try await read(query, consistency)
  }

  func outcome(of command: KeyValueCommand) async throws -> KeyValueOutcome { try await propose(command) }
}

extension ProvisioningReplicaAccess {
  /// Runs a command with all permissions. Returns false if another node has changed what the command expects.
  @discardableResult
  func make(_ command: KeyValueCommand) async throws -> Bool {
    let outcome = try await outcome(of: .by(.keyHolder, command))
    if case .replies(let replies) = outcome, case .error(let text)? = replies.first {
      throw CommandError(text)
    }
    return outcome != .changed
  }

  func provisionRecord(_ consistency: ReadConsistency) async throws -> ReplicatedProvisionState {
    let answer = try await answer(.by(.keyHolder, .run([InternalOperationCall.provision.call])), consistency)
    guard case .replies(let replies) = answer, case .bulk(let bytes)? = replies.first else {
      throw ReplicaError.unknown(.unreadable)
    }
    return try ReplicatedProvisionState(decoding: bytes)
  }

  /// Removes this node's copy from the history. Returns false if another node has changed the history first.
  func withdrawProvisionCopy() async throws -> Bool {
    let node = await provisionedNode()
    var record = try await provisionRecord(.stale)
    guard var history = try? ProvisionHistory(decoding: record.content),
      history.members.contains(node.address)
    else {
      return true
    }
    history.keep(history.members.subtracting([node.address]))
    record.content = history.encoded()
    return try await make(.run([InternalOperationCall.storeProvision(record).call]))
  }
}
