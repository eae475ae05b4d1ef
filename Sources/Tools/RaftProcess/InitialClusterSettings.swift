import Logging
import RaftCore
import RaftKVClient
import RaftKVMachine
import RaftReplica

/// The first values of the cluster's settings, from the options of a node.
package struct InitialClusterSettings: Hashable, Sendable {
  package var changes: [SettingChange] = []

  package init() {}

  /// The warning about a limit of the data that is so low that its unit was probably forgotten.
  package var warning: String? {
    guard let limit = changes.first(where: { $0.setting == .dataLimit })?.number, limit > 0, limit < 1 << 20
    else { return nil }
    return "--maxmemory is only \(limit) bytes; if you meant more, add a unit, as in 256mb, "
      + "and change the cluster's value with raftnode config set"
  }

  /// Proposes the values that the cluster lacks, and logs those that have lost against another one. It goes on until the
  /// task is cancelled, because a cluster of memory nodes can start over while this process runs.
  package func follow(_ replica: KeyValueReplica, _ logger: Logger) async {
    if let warning { logger.warning("\(warning)") }
    var told = ClusterSettings()
    while !changes.isEmpty, !Task.isCancelled {
      do throws(ReplicaError) {
        try await replica.ready()
        var current = try await Self.settings(of: replica)
        if changes.contains(where: { !current.isSet($0.setting) }) {
          _ = try await replica.propose(.by(.keyHolder, .run([InternalOperationCall.start(changes).call])))
          current = try await Self.settings(of: replica)
        }
        report(current, since: told, logger)
        told = current
      } catch {
        // The next round tries again.
      }
      try? await Task.sleep(for: .seconds(1))
    }
  }

  private static func settings(of replica: KeyValueReplica) async throws(ReplicaError) -> ClusterSettings {
    guard case .figures(let figures) = try await replica.read(.figures, .stale) else {
      throw .unknown(.unreadable)
    }
    return figures.settings
  }

  private func report(_ current: ClusterSettings, since told: ClusterSettings, _ logger: Logger) {
    for change in changes {
      let (setting, number) = (change.setting, current[change.setting])
      guard current.isSet(setting), !told.isSet(setting) || told[setting] != number else { continue }
      guard number != change.number else {
        logger.info(
          "the cluster's \(setting.name) is '\(setting.text(of: number))', as --\(setting.name) says")
        continue
      }
      logger.notice(
        """
        the cluster's \(setting.name) is '\(setting.text(of: number))', which overrides --\(setting.name) \
        '\(setting.text(of: change.number))'; to change it, use raftnode config set
        """)
    }
  }
}

extension ClusterSetting {
  /// Parses a value as people type it in options, with their units for sizes and times.
  ///
  /// - Throws: The reason why it's invalid.
  package func number(typed value: String) throws(UsageError) -> Int {
    let text =
      switch kind {
      case .bytes: "\(try QuantityParser.bytes(value))"
      case .milliseconds: "\(try QuantityParser.milliseconds(value))"
      case .count, .choice, .letters: value
      }
    do throws(CommandError) { return try number(of: Bytes(text.utf8)) } catch {
      // These are the words of Redis, which starts only some of them as a sentence.
      let reason = error.text.replacing("argument(s)", with: "argument")
      throw UsageError(reason.hasPrefix("argument") ? "the \(reason)" : reason)
    }
  }
}
