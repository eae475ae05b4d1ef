import RaftCore
import RaftTestSupport

@testable import RaftReplica

extension ReplicaOptions {
  /// Options under which only the test ends a term, even on a busy machine.
  static var steady: Self {
    var options = Self()
    options.electionMilliseconds = steadyElectionMilliseconds
    return options
  }
}

extension Replica {
  /// Stops without storing the state, so that the next start replays the log.
  func crash() async {
    await end { [host] in
      host.stop(isFailing: true)
      host.stopGracefully(then: $0)
    }
  }
}

/// Starts replicas at reserved addresses, and waits until each has applied an entry of the leader's term.
func startCluster<Machine>(
  of count: Int, _ start: (_ address: String, _ peers: [String]) async throws -> Replica<Machine>
) async throws -> [Replica<Machine>] {
  let addresses = try reservedAddresses(count)
  var replicas: [Replica<Machine>] = []
  for address in addresses { replicas.append(try await start(address, addresses)) }
  var last = LogIndex(0)
  for replica in replicas {
    try await replica.ready()
    last = max(last, await replica.status().lastIndex)
  }
  for replica in replicas {
    // No event announces an entry without a command.
    while await replica.status().appliedIndex < last { try await Task.sleep(for: .milliseconds(2)) }
  }
  return replicas
}

/// Waits until a replica's status meets a condition. It checks again after each event.
func awaitStatus<Machine>(of replica: Replica<Machine>, _ isMet: (NodeStatus) -> Bool) async {
  var events = replica.events().makeAsyncIterator()
  while !isMet(await replica.status()), await events.next() != nil {}
}
