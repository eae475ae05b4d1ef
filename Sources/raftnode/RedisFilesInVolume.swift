import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// The files that a Redis has left in a node's volume. Whoever replaces Redis and keeps its volume expects to keep the data.
struct RedisFilesInVolume {
  let names: [String]
  private let path: String
  private let node: Endpoint

  /// Returns nil if there are none.
  init?(_ path: String, node: Endpoint) {
    let all = (try? VolumeDirectory.names(in: path)) ?? []
    // Redis prefers its append-only files, because they are newer. It writes to `temp-…` until a file is complete.
    let complete = all.filter { !$0.hasPrefix("temp-") }
    let directories = complete.filter { name in
      (try? VolumeDirectory.names(in: "\(path)/\(name)"))?.contains { $0.hasSuffix(".aof.manifest") } == true
    }
    names = directories + complete.filter { $0.hasSuffix(".aof") } + complete.filter { $0.hasSuffix(".rdb") }
    (self.path, self.node) = (path, node)
    guard !names.isEmpty else { return nil }
  }

  /// The message of a node that starts nevertheless.
  var warning: String { "\(finding). To import the data, run: \(command)" }

  /// The problem of a node that waits.
  var problem: Problem {
    Problem(
      .bootstrapWaits, at: nil,
      "\(node) starts no empty cluster beside its --volume \(path), because \(finding).",
      advice: "Restart that node with --start-empty, and then import the data: \(command)")
  }

  /// The message of a node that needs a directory to itself.
  var refusal: String {
    "\(finding). Give the node a directory of its own, as with \(TextFormatting.command("--volume", "\(path)/raftnode")). "
      + "Once it runs, import the data: \(command)"
  }

  private var finding: String {
    "it holds files of Redis, which a node doesn't load: \(names.joined(separator: ", "))"
  }

  private var command: String {
    TextFormatting.command("raftnode", "import", "\(path)/\(names[0])", "--ip", node.description)
  }
}
