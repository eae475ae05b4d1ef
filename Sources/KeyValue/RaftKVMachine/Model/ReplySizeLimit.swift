import RaftCore

/// The limits for answers. A request of a few bytes can ask for many values, again and again.
package enum ReplySizeLimit {
  /// The maximum size of the answers to one log entry below feature level 6, in bytes. Every replica builds them.
  static let entryBytes = 8 << 20

  /// The size of answers at which a group of reads ends. The other reads run once the client has received
  /// these answers.
  static let readBytes = 4 << 20
  /// The same for a pipeline in the log. It decides which writes run, so a new value needs a new feature level.
  static let pipelineBytes = 1 << 20
  /// The maximum number of namespaces in the answer to NAMESPACES.
  package static let namespaces = 16_384

  /// The maximum size of the answer to one command below feature level 6, or to one without data, in bytes.
  package static let replyBytes = 32 << 20

  package static let tooLong = CommandError("ERR the answer would have more than \(replyBytes) bytes")
}

/// A limit on the bytes that one command gathers.
struct CommandByteLimit {
  let bytesMax: Int
  private let setting: ClusterSetting
  private let settings: ClusterSettings?
  /// The limit on all memory of a command, if the bytes are what is left of that; otherwise 0.
  private var totalBytes = 0

  init(bytesMax: Int, _ setting: ClusterSetting, of settings: ClusterSettings?) {
    (self.bytesMax, self.setting, self.settings) = (bytesMax, setting, settings)
  }

  init(bytesMax: Int, ofTotal totalBytes: Int) {
    (self.bytesMax, setting, settings, self.totalBytes) = (bytesMax, .workMemoryLimit, nil, totalBytes)
  }

  func check(_ bytes: Int) throws(CommandError) { if bytes > bytesMax { throw error } }

  private var error: CommandError {
    guard totalBytes == 0 else { return .overMemory(of: totalBytes) }
    return settings.map { .over(setting, of: $0) } ?? ReplySizeLimit.tooLong
  }
}

extension Reply {
  /// The maximum size of a reply in addition to its text.
  package static let overheadBytes = 16

  /// The approximate size on the wire in bytes.
  package var bytes: Int {
    switch self {
    case .null, .nullArray, .boolean, .integer: Self.overheadBytes
    case .status(let text), .error(let text), .double(let text): Self.overheadBytes + text.utf8.count
    case .bulk(let bytes), .verbatim(_, let bytes): Self.overheadBytes + bytes.count
    case .array(let replies), .set(let replies):
      replies.indices.reduce(Self.overheadBytes) { sum, place in
        // Most elements are strings, which need no recursion.
        if case .bulk(let bytes) = replies[place] { return sum + Self.overheadBytes + bytes.count }
        return sum + replies[place].bytes
      }
    case .map(let pairs), .pairs(let pairs), .streams(let pairs):
      pairs.reduce(Self.overheadBytes) { $0 + $1.key.bytes + $1.value.bytes }
    }
  }
}
