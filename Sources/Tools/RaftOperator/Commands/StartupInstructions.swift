import RaftCore
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem

/// The commands that start a cluster from a directory that was recovered or restored.
enum StartupInstructions {
  /// Returns the lines to print. The directory of `raftnode` has a database for its state, or the file `ORIGIN`. That of a program
  /// with a `StoredStateMachine` has a database too.
  static func text(address: String, for report: VolumeReport) -> String {
    let volume = VolumeSurvey(at: report.path)
    let hasDatabase = report.snapshot == nil && volume?.hasDatabase == true
    guard hasDatabase || access("\(report.path)/ORIGIN", F_OK) == 0 else {
      return """
        start it:         your own program, not raftnode, at \(address) with the directory \(report.path)
        start others:     each with an empty directory, and \(address) as a peer
        """
    }
    let isOpen = volume?.isRestored == true
    return text(address: address, volume: report.path, isDatabase: hasDatabase && !isOpen, site: report.site)
      + (isOpen
        ? "\nwith a database:  add --store database to all of them, or they keep the data in memory too" : "")
      + "\nown program:      if it embeds the node, start it in place of raftnode, with that address and directory"
  }

  /// Returns the lines for `raftnode`. A directory doesn't record whether its node had a key.
  static func text(
    address: String, volume: String, isDatabase: Bool = true, site: String = Member.defaultSite,
    key: String? = Environment.text(of: NodeTLSSettings.variable)
  ) -> String {
    let start =
      Words.command("raftnode", "--ip", address) + (isDatabase ? " --store database " : " ")
      + Words.command("--volume", volume)
    let hasSite = site != Member.defaultSite
    let shared = (hasSite ? ["--site", site] : []) + (key.map { ["--key", $0] } ?? [])
    let options = shared.map { " " + Words.command($0) }.joined()
    let lines = """
      start it:         \(start)\(options)
      start others:     each with an empty directory, and \(Words.command(hasSite ? "--join" : "--peers", address))\(options)
      admit them:       raftnode member add ADDRESS...
      """
    guard key == nil else { return lines }
    return lines
      + "\nwith a key:       add --key FILE to all of them, or their connections are not encrypted"
  }
}
