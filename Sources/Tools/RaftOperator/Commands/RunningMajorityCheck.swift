import RaftCore
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// Keeps `recover` from making a second cluster beside members that serve clients, even as a cluster of an earlier recovery.
struct RunningMajorityCheck {
  private let others: [String]
  private let voters: [String]

  /// - Parameter address: That of the stopped node.
  init(of configuration: Configuration?, without address: String) {
    let members = configuration?.members ?? []
    others = members.map(\.address).filter { $0 != address }
    voters = members.filter { configuration?.voters.contains($0.id) == true }.map(\.address)
  }

  func run() throws(StoppedNodeDirectoryError) {
    var (asked, encrypted) = ([ClusterID](), [String]())
    let findings = ClusterProbe.views(of: others, seconds: ClusterProbe.secondsMax)
    for finding in findings.sorted(by: { $0.address < $1.address }) {
      switch finding.result {
      case .success(let view):
        guard let cluster = view.clusterID, !asked.contains(cluster),
          let report = try? ClusterProbe.report(
            askingAnyOf: [finding.address], seconds: ClusterProbe.secondsMax)
        else { continue }
        asked.append(cluster)
        guard report.aliveVoters.count >= report.quorum else { continue }
        throw Self.refusal(
          "a majority of the cluster \(cluster) is running, on \(Words.list(report.aliveVoters.map(\.address).sorted()))"
        )
      case .failure(.unreachable(_, let obstacle)) where obstacle == .refused || obstacle.isOfNetwork:
        continue
      case .failure(let error):
        if case .refused = error, Self.isReady(finding.address) {
          throw Self.refusal("a majority of the cluster is running, and \(finding.address) serves clients")
        }
        if Self.needsKey(error) { encrypted.append(finding.address) }
        StandardError.write(
          "raftnode: warning: \(finding.address) doesn't say whether it belongs to a running majority: \(error)"
        )
      }
    }
    // Counter-example to a warning: `sudo` drops the key from the environment, and all other nodes work.
    guard 2 * encrypted.count(where: voters.contains) > voters.count else { return }
    throw .unfit(
      "nodes run at a majority of the voters' addresses, \(Words.list(encrypted)), and only the cluster's key can ask whether they "
        + "serve clients; nothing was changed. Set \(NodeTLSSettings.variable), or stop those nodes")
  }

  private static func refusal(_ reason: String) -> StoppedNodeDirectoryError {
    .unfit(
      "\(reason), so a recovery would make a second cluster beside it; nothing was changed. Start this node as it is, or "
        + "replace it. To discard that cluster, stop its nodes first")
  }

  private static func needsKey(_ error: NodeError) -> Bool {
    switch error {
    case .refused(let failure): failure.code == "tls_required"
    case .unreachable(_, .notSecure(let reason)): reason != NodeError.UnreachableReason.closedInHandshake
    default: false
    }
  }

  /// Asks the probe that needs no login. A node passes it only while a majority confirms its reads.
  private static func isReady(_ address: String) -> Bool {
    let request = Bytes("GET /readyz HTTP/1.0\r\n\r\n".utf8)
    guard let endpoint = try? Endpoint(address),
      let answer = try? NodeRequestClient.exchange(request, with: endpoint, seconds: ClusterProbe.secondsMax)
    else { return false }
    return answer.split(separator: UInt8(ascii: " ")).dropFirst().first?.elementsEqual("200".utf8) == true
  }
}
