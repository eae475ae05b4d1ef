import ArgumentParser
import RaftKV
import RaftKVSupport
import RaftOperator
import RaftProcess
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// The outcome of the command line together with the environment and the file of `--config`.
struct ResolvedCommandLine {
  private(set) var invocation: ParsedCommandLine
  /// The lines to print to standard error first.
  private(set) var warnings: [String] = []

  init(_ arguments: [String], environment: [String: String]) {
    let isNode = arguments.first.map { $0 == "run" || $0.hasPrefix("-") } ?? true
    let questions = ["--help", "-h", "--version", "--generate-completion-script"]
    guard isNode, !arguments.contains(where: questions.contains) else {
      invocation = ParsedCommandLine(arguments, of: RaftNodeCommand.self)
      return
    }
    do throws(UsageError) {
      let sources = try MergedNodeOptions(of: NodeCommandOptions.self, arguments, environment: environment)
      warnings = sources.warnings.map { "raftnode: \($0)" }
      invocation = try Self.invocation(of: sources)
    } catch {
      invocation = .refuse("raftnode: \(error)")
    }
  }

  func perform() {
    for line in warnings { StandardError.write(line) }
    invocation.perform()
  }

  private static func invocation(of sources: MergedNodeOptions) throws(UsageError) -> ParsedCommandLine {
    switch ParsedCommandLine(sources.arguments, of: RaftNodeCommand.self) {
    case .refuse(let line):
      if let refusal = sources.refusalOfRedisOptions { throw UsageError(refusal) }
      // That is the default of Redis's `timeout`, which means something else.
      let advice = line.contains("--timeout is '0'") ? RedisConfDirectiveAdvice.advice(for: "timeout") : nil
      return .refuse(
        ([line] + sources.origins(namedIn: line) + [advice].compactMap { $0 }).joined(separator: "; "))
    case .run(let options as NodeCommandOptions) where options.checkConfig:
      let plan = try NodePlacement(options).plan
      try Launcher(plan).checkFiles()
      return .print(
        sources.table(
          of: ManPageAndCompletionRoot.self,
          values: options.values(NodeSettings.self).merging(plan.values) { $1 }))
    case let other: return other
    }
  }
}

extension NodeLaunchConfiguration {
  /// The values that are normalized, or derived from others or from the machine, by the name of their option.
  fileprivate var values: [String: String] {
    [
      "ip": "\(address)", "listen": "\(listen)",
      "client-address": settings.replica.clientAddress ?? "\(address)",
      "sentinel-plain-clients": settings.sentinelPlainClients.rawValue,
      "peers": peers.isEmpty ? "none" : peers.map(\.description).joined(separator: ","),
      "store": settings.store.rawValue, "volume": settings.volume.path,
      "backup-name": settings.replica.backupName ?? "none", "admission": settings.admission.rawValue,
      "cache-bytes": "\(settings.volume.cacheBytes)",
      "write-buffer-bytes": "\(settings.writeBufferBytes)",
      "memory-limit": "\(MemoryLimit(stated: settings.memoryLimit).bytes)",
      "log-bytes-max": "\(settings.replica.logBytesMax)",
      "request-bytes-max": "\(settings.clients.requestBytesMax)",
      "data-bytes-max": settings.replica.dataBytesMax.map { "\($0)" } ?? "the room on the disks",
    ]
  }
}
