extension Replica {
  /// Returns the reason why a command must not be proposed while the members run different code; nil if there is none.
  @inline(__always)
  func rejection(of command: Machine.Command) -> UnsupportedCommandError? {
    guard let schemas = host.schemas, schemas.hasDifferences else { return nil }
    return schemas.rejection(of: command, version: Machine.version(of: command))
  }

  /// Whether the replica knows that all members run its code, and that the cluster's version has risen to it.
  package var isUpgradeComplete: Bool {
    onLoop {
      guard let running = host.running, host.schemas?.hasDifferences != true else { return false }
      let node = running.driver.node
      return node.configuration(at: node.commitIndex)?.configuration.machineVersion ?? 1
        >= host.options.announcedVersion
    }
  }

  /// Gives a simulated replica, which has no directory, the file `SCHEMAS`.
  package func resumeSchemas(from text: String, save: @escaping @Sendable (String) -> Void) {
    host.schemas?.resume(from: text, save: save)
  }
}
