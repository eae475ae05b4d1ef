import RaftServer

// Checks that compare several nodes, or the same node at two moments.

extension ClusterReport {
  /// The problems that these checks found.
  var problemsOfChecks: [Problem] {
    views.compactMap(problemOfLag) + problemsOfVersions + problemsOfBackups + problemsOfStoredLog
  }

  /// The checks that couldn't run, with the reason.
  var unchecked: [String] {
    guard asked.clusterID != nil else { return [] }
    var unchecked: [String] = []
    func add(_ nodes: [NodeStatus], _ what: String) {
      guard !nodes.isEmpty else { return }
      unchecked.append("\(what) \(Words.list(nodes.map(\.address)))")
    }
    add(views.filter { $0.store == .durable && $0.space == nil }, "free disk space, not reported by")
    add(views.filter { $0.version.isEmpty }, "version, not reported by")
    let clocks = clocks.map(\.address)
    add(
      views.filter { view in newest.members.contains { $0.id == view.id } && !clocks.contains(view.address) },
      "clock, not reported by")
    add(
      lagging.filter { view in !later.contains { $0.id == view.id } },
      "whether followers catch up, no reply to the second status request from")
    let unresolved = newest.members.filter(isVouchedFor).map(\.address).sorted()
    guard !unresolved.isEmpty else { return unchecked }
    return unchecked + [
      "the own status of \(Words.list(unresolved)), which \(newest.address) hears from, but this machine cannot resolve"
    ]
  }

  // MARK: - Logs

  /// The followers that had not applied everything at the first query. Most of them have a moment later.
  package var lagging: [NodeStatus] {
    guard let leader else { return [] }
    return views.filter { view in
      let silence = leader.member(at: view.address)?.silenceMilliseconds
      return !view.isLeader && view.appliedIndex < leader.commitIndex && view.receivedSnapshotBytes == nil
        && !view.isDiskHanging
        && silence.map { $0 < Self.silenceMillisecondsMax } ?? false
    }
  }

  /// Returns the number of entries that a follower lacked at first, and half a second later; nil if it was
  /// not queried twice.
  private func lag(of view: NodeStatus) -> (before: Int, after: Int)? {
    guard let leader, let next = later.first(where: { $0.id == view.id }) else { return nil }
    let commit = later.first { $0.id == leader.id }?.commitIndex ?? leader.commitIndex
    return (view.appliedIndex.distance(to: leader.commitIndex), next.appliedIndex.distance(to: commit))
  }

  private func problemOfLag(_ view: NodeStatus) -> Problem? {
    guard let leader, lagging.contains(view), let next = later.first(where: { $0.id == view.id }),
      let lag = lag(of: view)
    else { return nil }
    let stands = next.appliedIndex == view.appliedIndex
    guard next.appliedIndex < leader.commitIndex,
      stands || (lag.before > Self.behindMax && lag.after >= lag.before)
    else {
      return nil
    }
    if stands, let match = leader.member(at: view.address)?.matchIndex, next.lastIndex < match {
      return Problem(
        .lostEntries, at: view.address,
        "\(view.address) has lost the end of its log: it had confirmed entry \(match), but its last one is \(next.lastIndex).",
        advice:
          "Its directory is an old copy, or its machine failed before all data reached the disk. Stop it, start it with "
          + "an empty --volume, and replace it:",
        commands: [replaceCommand(view.address)])
    }
    return view.problem(lacking: lag.after)
  }

  /// The followers that are far behind, but catching up.
  var notesOfLag: [String] {
    views.compactMap { view in
      guard !view.isLeader, let leader, problemOfLag(view) == nil else { return nil }
      let lag = view.appliedIndex.distance(to: leader.commitIndex)
      guard lag > Self.behindMax else { return nil }
      let snapshot = leader.member(at: view.address)?.snapshot
      return "\(view.address) is \(lag) entries behind, and is "
        + (snapshot.map { "receiving a snapshot: \(Words.progress($0))." } ?? "catching up.")
    }
  }

  // MARK: - Differences between nodes

  /// The clocks of the members that answer, as milliseconds ahead of the clock of ``newest``.
  private var clocks: [(address: String, difference: Int64)] {
    newest.members.filter(answers).compactMap { member in
      let difference = member.id == newest.id ? 0 : member.clockMilliseconds
      return difference.map { (member.address, $0) }
    }
  }

  /// Whether a version is older than another. The parts of versions compare as numbers, so 0.9 is older than
  /// 0.10.
  private static func isOlder(_ version: String, _ other: String) -> Bool {
    func parts(_ version: String) -> [(Int, String)] {
      version.split(separator: ".").map { (Int($0) ?? .max, String($0)) }
    }
    return parts(version).lexicographicallyPrecedes(parts(other), by: <)
  }

  private var problemsOfVersions: [Problem] {
    let versions = Set(views.map(\.version)).subtracting([""]).sorted(by: Self.isOlder)
    guard versions.count > 1, let newest = versions.last else { return [] }
    let older = views.filter { $0.version != newest && !$0.version.isEmpty }
    return [
      Problem(
        .mixedVersions, at: older.count == 1 ? older[0].address : nil,
        "The nodes run different versions: "
          + versions.map { version in
            "\(version) (\(Words.list(views.filter { $0.version == version }.map(\.address))))"
          }.joined(separator: ", ") + ".",
        advice: "Finish the upgrade: install \(newest) on \(Words.list(older.map(\.address))), and restart "
          + "\(older.count == 1 ? "it" : "them, one at a time")." + adviceOnLevel)
    ]
  }
}
