import RaftCore
import RaftStore

/// The log of a stopped node, divided before a command that has ended the node.
package struct CrashingCommandLogSplit {
  package let mark: ApplyingOperationMarker
  /// Whether the node has applied the command in an earlier run, so that the cut loses acknowledged writes.
  package let wasApplied: Bool
  /// The command's entry, with only the operations before the command; nil if there are none. Counter-example to
  /// dropping the whole entry: its first writes took a whole turn, so their clients had replies before the node died.
  package let kept: Entry<Bytes>?
  /// The rest of that entry, and all later entries.
  package let removed: [Entry<Bytes>]

  /// Divides the log in a sound directory, and changes nothing in it.
  ///
  /// Only the revision that has ended this node is accepted. Counter-example to any other: a digit is mistyped, and an hour
  /// of acknowledged writes is cut off.
  package init(before revision: UInt64, in report: VolumeReport) throws {
    guard let mark = report.fatalMark, mark.revision == revision else {
      throw StoppedNodeDirectoryError.unfit(
        "the node in \(report.path) has no record of a crash at revision \(revision); "
          + "use a node that reports a crash at startup, and the revision in that message")
    }
    var entries = try ForcedQuorumRecovery.entries(at: report.path, from: mark.entry.index)
    // A node may apply committed entries before it has stored them, and then it may lack earlier ones too.
    guard entries.first?.id == mark.entry, case .payload(let payload) = entries[0].content else {
      throw StoppedNodeDirectoryError.unfit(
        "the node in \(report.path) crashed before it had stored \(mark.title); use another node that crashed at this revision"
      )
    }
    // The new cluster would run that command, although its caller was told that it never will.
    let cut = OperationPosition(entry: mark.entry, offset: UInt32(clamping: mark.position))
    guard
      !entries.compactMap(CommandDecision.init(in:)).contains(where: { $0.kind == .skip && $0.position < cut }
      )
    else {
      throw StoppedNodeDirectoryError.unfit(
        "the cut would discard the decision to skip an earlier command; use --force-new-cluster instead, "
          + "start the node, and run raftnode crash skip \(revision)")
    }
    self.mark = mark
    wasApplied = report.hasApplied(mark)
    if mark.position > 0 {
      var reader = ByteReader(payload)
      _ = try reader.readRaw(WriteBatchFormat.headerBytes)
      for _ in 0..<mark.position { _ = try reader.readPart() }
      func entry(_ bytes: ArraySlice<UInt8>) -> Entry<Bytes> {
        Entry(id: mark.entry, content: .payload(Bytes(bytes)), bytes: UInt32(bytes.count))
      }
      kept = entry(payload.dropLast(reader.remaining))
      entries[0] = entry(payload.prefix(WriteBatchFormat.headerBytes) + payload.suffix(reader.remaining))
    } else {
      kept = nil
    }
    removed = entries
  }

  /// Makes the node the only voter of a new cluster, without the removed operations. Returns the entry that says so.
  ///
  /// Counter-example to staying in the old cluster: one member was down meanwhile. It returns, and takes its copy of the
  /// command for committed.
  package func form(at path: String, _ identity: NodeIdentity) throws -> EntryID {
    let file = try ApplyCrashMarkerFile(in: path)
    let entry = try ForcedQuorumRecovery.form(at: path, identity, replacingFrom: mark.entry.index, with: kept)
    file.clear()
    return entry
  }
}

extension VolumeReport {
  /// The operation that has failed or at which the node has ended twice, and which it hasn't applied since.
  package var fatalMark: ApplyingOperationMarker? {
    ApplyCrashMarkerFile(reading: path)?.furthest(
      after: max(applied?.index ?? .zero, snapshot?.last.index ?? .zero))
  }

  /// Whether the node has got past an operation before, so that the operation isn't at fault.
  package func hasApplied(_ mark: ApplyingOperationMarker) -> Bool {
    ApplyCrashMarkerFile(reading: path)?.wasApplied(mark) ?? false
  }
}
