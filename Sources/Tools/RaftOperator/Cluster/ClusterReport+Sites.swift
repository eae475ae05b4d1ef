import RaftServer

extension ClusterReport {
  var notesOfSites: [String] {
    guard newest.hasSites, !newest.isStranded else { return [] }
    var notes = newest.sites.map { site in
      "The site '\(site.name)' is \(site.isActive ? "active" : "a standby, \(site.behindInWords)"): \(Words.list(site.addresses))."
    }
    if let site = newest.designatedSite ?? newest.failoverSite, let limit = newest.lagMillisecondsMax {
      notes.append(
        "The max-lag of '\(site)' is \(Words.time(limit)): a failover loses no more than that, but the cluster stops "
          + "serving while that site lags by more, or is lost.")
    }
    let holding = newest.members.filter {
      newest.isStandby($0) && newest.levelHeldBackBy.contains($0.address)
    }
    if !holding.isEmpty {
      notes.append(
        "The feature level cannot rise until the standby's \(Words.list(holding.map(\.address).sorted())) can be reached, "
          + "and supports a higher one, because a standby runs the same commands.")
    }
    return notes
  }
}
