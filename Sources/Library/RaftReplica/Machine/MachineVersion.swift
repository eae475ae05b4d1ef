import RaftCore

extension Configuration {
  /// Returns the reason why a node can't apply the entries under this configuration; nil if it can.
  ///
  /// Counter-example to continuing until a command can't be decoded: a newer command has another field, which
  /// the older decoder skips. The node applies a different command than all others.
  func obstacle(reading levelRead: UInt8, running version: UInt32) -> String? {
    if level > levelRead {
      return "the cluster is at feature level \(level), and this version reads level \(levelRead)"
    }
    guard machineVersion > version else { return nil }
    return
      "the cluster's state machine is at version \(machineVersion), and this program runs version \(version)"
  }
}
