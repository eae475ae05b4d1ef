import RaftServer

extension ClusterReport {
  /// The clients that the nodes have refused for their address. They are no problem, or a port scan could raise an alarm.
  var notesOfRefusedClients: [String] {
    let refused = Set(views.flatMap(\.refusedAddresses)).sorted()
    guard !refused.isEmpty else { return [] }
    let networks = Set(views.flatMap(\.trustedNetworks)).sorted().joined(separator: ",")
    // Only the executable has a command line. A ready-made value would invite the operator to admit a stranger too.
    let name = views.allSatisfy { $0.sharedOptions.isEmpty } ? "trustedNetworks" : "--trust"
    let option = networks.isEmpty ? name : "\(name) (now \(networks))"
    return [
      "Clients without a login were refused in the last 10 minutes, from \(Words.list(refused)). If you "
        + "don't know them, do nothing: they stay refused. Let your own clients log in. To serve an address without a login, and only if "
        + "you trust everybody there, add it to \(option) on all nodes. \(AnonymousAccess.Refusal.gatewayAdvice)."
    ]
  }
}
