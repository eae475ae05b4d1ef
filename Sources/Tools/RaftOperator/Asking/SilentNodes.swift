import Synchronization

/// Finds the nodes that are frozen or switched off, before a request could get stuck at one of them.
enum SilentNodes {
  private static let known = Mutex<Set<String>>([])

  /// Returns the addresses with those last that have left a ping unanswered for a second.
  static func movedLast(in addresses: [String]) -> [String] {
    var ping = NodeRequest("ping")
    ping.logsIn = false
    var silent = known.withLock { $0 }
    for address in addresses.filter({ !silent.contains($0) }).dropLast() {
      do {
        _ = try NodeLink.askOnce(ping, at: address, seconds: 1)
        break
      } catch {
        guard case .unreachable(_, let obstacle) = error else { break }
        if [.silent(seconds: 1), .noConnection(seconds: 1)].contains(obstacle) { silent.insert(address) }
      }
    }
    known.withLock { $0.formUnion(silent) }
    return addresses.filter { !silent.contains($0) } + addresses.filter { silent.contains($0) }
  }
}
