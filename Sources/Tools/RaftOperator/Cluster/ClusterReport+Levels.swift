import RaftServer

extension ClusterReport {
  /// The oldest release that reads each level.
  private static let releases: [(level: UInt8, version: String)] = [(12, "0.10"), (13, "0.11")]

  /// The warning before the last step of an upgrade; empty if a node holds the level, or the level can't rise, or can't
  /// be held.
  var adviceOnLevel: String {
    guard Self.releases.contains(where: { $0.level == newest.level }),
      views.contains(where: { !$0.levelHeldBackBy.isEmpty }),
      !views.contains(where: { $0.heldLevel == newest.level })
    else { return "" }
    return
      " The feature level then rises, which prevents a downgrade. To keep a "
      + "downgrade possible, add --hold-level \(newest.level)."
  }

  /// Whether the nodes can still go back to the previous release.
  var notesOfLevel: [String] {
    let level = views.map(\.level).max() ?? newest.level
    guard let oldest = Self.releases.first(where: { $0.level == level })?.version else { return [] }
    let holding = views.filter { $0.heldLevel == level }.map(\.address)
    if !holding.isEmpty {
      return [
        "Feature level \(level) is held by \(Words.list(holding)), so the nodes can be "
          + "downgraded to version \(oldest). To finalize the upgrade irreversibly, restart without --hold-level."
      ]
    }
    let late = views.filter { $0.heldLevel ?? level < level }.map(\.address)
    return [
      "The feature level is \(level), so no node can be downgraded to a version before \(oldest)."
        + (late.isEmpty ? "" : " The --hold-level of \(Words.list(late)) came too late.")
    ]
  }
}
