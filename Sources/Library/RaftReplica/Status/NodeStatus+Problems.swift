// The problems that follow from the fields of one status, whichever version has sent it.

extension NodeStatus {
  /// Counter-example to one limit for all disks: with syncs of 700 ms, a write that waits for the previous one is taken
  /// for a hang, although the node votes and leads.
  package var isDiskHanging: Bool {
    writeMilliseconds ?? 0 > (problems.contains { $0.kind == .slowSyncs } ? 5_000 : 1_000)
  }

  /// The problems of the node's own disk and data.
  package var problemsOfStorage: [Problem] {
    [problemOfWrite, space?.problem(at: address), problemOfDataLimit].compactMap { $0 }
  }

  /// Returns the problem of a node that doesn't come closer to its leader.
  package func problem(lacking entries: Int) -> Problem {
    Problem(
      .behind, at: address,
      "\(address) is \(TextFormatting.count(entries, "entry", "entries")) behind, and is not catching up.",
      advice:
        "If it needs a snapshot, the leader may still be checking the files. A new node may still be applying slow commands. "
        + "Otherwise, its machine or its disk is too slow, or hangs: check the end of its log, and what else runs there."
    )
  }

  private var problemOfWrite: Problem? {
    guard isDiskHanging, let writeMilliseconds else { return nil }
    return Problem(
      .slowDisk, at: address,
      "The disk of \(address) hangs: a write has been pending for \(TextFormatting.time(writeMilliseconds)).",
      advice: "Check that disk, and what else uses it. Until it recovers, the node neither votes nor leads.")
  }

  private var problemOfDataLimit: Problem? {
    guard let limit = dataBytesMax, isDataFull else { return nil }
    return Problem(
      .dataFull, at: address,
      "The data of \(address) has reached its limit of \(TextFormatting.bytes(UInt64(clamping: limit))): writes that add data are rejected, "
        + "except into room that a namespace's own maxmemory reserves.",
      advice: space == nil
        ? "Delete some data, raise maxmemory if it is set, or restart the node with a larger --data-bytes-max."
        : isLogStore
          ? "Delete some data, raise maxmemory if it is set, or let a cache evict with maxmemory-policy. Otherwise, the limit is a "
            + "quarter of the memory or --data-bytes-max, and at most a fifth of the disks. For more, use --store database."
          : "Delete some data, enlarge the disks, or let a cache evict with maxmemory-policy. Unless maxmemory or "
            + "--data-bytes-max sets the limit, it is the share of the disks that leaves room for the log and for compactions."
    )
  }
}

extension VolumeSpace {
  func problem(at address: String) -> Problem? {
    guard isLow else { return nil }
    return Problem(
      .diskAlmostFull, at: address,
      "The disk of \(address) is almost full: \(TextFormatting.bytes(freeBytes)) of \(TextFormatting.bytes(bytes)) are free. "
        + "The node stops at the first write that does not fit.",
      advice:
        "Free space on the disk of its --volume, outside of that directory, or move the directory to a larger disk."
    )
  }
}
