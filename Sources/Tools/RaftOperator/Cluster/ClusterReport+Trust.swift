import RaftServer

extension ClusterReport {
  /// The clients that the nodes have refused for their address. They are no problem, or a port scan could raise an alarm.
  var notesOfRefusedClients: [String] {
    let refused = Set(views.flatMap(\.refusedAddresses)).sorted()
    guard !refused.isEmpty else { return [] }
    let networks = Set(views.flatMap(\.trustedNetworks) + refused).sorted().joined(separator: ",")
    // Only the executable has a command line.
    let isEmbedded = views.allSatisfy { $0.sharedOptions.isEmpty }
    let option = isEmbedded ? "trustedNetworks \(networks)" : Words.command("--trust", networks)
    return [
      "Clients without a login were refused in the last 10 minutes, from \(Words.list(refused)). If they are yours, "
        + "let them log in, or restart the nodes with \(option) to serve them. \(AnonymousAccess.Refusal.gatewayAdvice)."
    ]
  }
}
