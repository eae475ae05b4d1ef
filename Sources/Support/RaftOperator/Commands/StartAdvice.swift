import RaftProcess

/// The commands that start a cluster from a directory that was recovered or restored.
enum StartAdvice {
  /// Returns the lines to print. A directory doesn't record whether its node had a key.
  static func text(
    address: String, volume: String, key: String? = Environment.text(of: NodeSecurity.variable)
  ) -> String {
    let start = Words.command("raftnode", "--ip", address, "--store", "database", "--volume", volume)
    let protection = key.map { " " + Words.command("--key", $0) } ?? ""
    let lines = """
      start it:         \(start)\(protection)
      start others:     each with an empty directory, and \(Words.command("--peers", address))\(protection)
      """
    guard key == nil else { return lines }
    return lines
      + "\nwith a key:       add --key FILE to all of them, or they accept anyone without encryption"
  }
}
