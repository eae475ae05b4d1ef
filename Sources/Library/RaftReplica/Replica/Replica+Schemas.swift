import RaftCore
import RaftTransport

extension Replica {
  /// Returns the reason why a command must not be proposed while the members run different code; nil if there is none.
  @inlinable @inline(__always)
  func rejection(of command: Machine.Command) -> UnsupportedCommandError? {
    hasMixedCode ? findRejection(of: command) : nil
  }

  @usableFromInline var hasMixedCode: Bool { host.schemas?.hasDifferences ?? false }

  @usableFromInline
  func findRejection(of command: Machine.Command) -> UnsupportedCommandError? {
    host.schemas?.rejection(of: command, version: Machine.version(of: command))
  }

  /// Returns the reason why a command must not be proposed, for a caller that can only get a ``ReplicaError``.
  @inlinable @inline(__always)
  func obstacle(to command: Machine.Command) -> ReplicaError.Reason? {
    do { try Machine.validate(command) } catch { return .unreadable }
    return rejection(of: command) == nil ? nil : .notSupportedYet
  }

  /// Waits for the commit of a version that the status shows already, if a write was rejected for that version. Returns
  /// whether to submit the write again, and leaves the rest of its timeout in `milliseconds`.
  func awaitRise(to version: Int, after failure: WriteFailure, within milliseconds: inout UInt64?)
    async throws(ReplicaError) -> Bool
  {
    guard version > 1, case .replica(.notExecuted(.notSupportedYet)) = failure else { return false }
    // A new leader may drop the entry of the version, and append another.
    while true {
      let known: (latest: UInt32, committed: UInt32) = await withCheckedContinuation { done in
        loop.async { [host] in done.resume(returning: host.machineVersions) }
      }
      guard known.committed < version, known.latest >= version else { return known.committed >= version }
      let start = loop.milliseconds
      do {
        // No session has this ID, so the operation has no effect. Unlike a read, it ends only after all earlier entries.
        try await closeSession(0, within: milliseconds)
      } catch {
        throw .notExecuted(error.reason)
      }
      let taken = loop.milliseconds - start
      milliseconds = milliseconds.map { $0 - min($0, taken) }
    }
  }

  /// Whether the replica knows that all members run its code, and that the cluster's version has risen to it.
  package var isUpgradeComplete: Bool {
    onLoop {
      host.running != nil && host.schemas?.hasDifferences != true
        && host.machineVersions.committed >= host.options.announcedVersion
    }
  }

  /// Gives a simulated replica, which has no directory, the file `SCHEMAS`.
  package func resumeSchemas(from text: String, save: @escaping @Sendable (String) -> Void) {
    host.schemas?.resume(from: text, save: save)
  }
}

extension ReplicaHost {
  /// The version of the cluster's state machine at the end of the log, and as of the last committed entry.
  fileprivate var machineVersions: (latest: UInt32, committed: UInt32) {
    guard let running else { return (1, 1) }
    let node = running.driver.node
    let committed = node.configuration(at: node.commitIndex)?.configuration
    return (node.configuration.machineVersion, committed?.machineVersion ?? 1)
  }
}
