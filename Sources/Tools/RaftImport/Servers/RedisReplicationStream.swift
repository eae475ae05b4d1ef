import RaftCore
import RaftKVClient
import RaftKVExport
import RaftOperator
import RaftProcess
import RaftSystem
import RaftText

/// The stream that a Redis sends to a replica: a file with its data, and then every change as a command.
///
/// Changes wait in a temporary file. Counter-example to leaving them with Redis while the data is imported: after
/// 256 MiB, it drops the replica.
final class RedisReplicationStream {
  /// The things that the source is asked to send. It needn't keep changes that aren't wanted.
  enum RequestedContent {
    case dataAndChanges, data, libraries

    var options: [String] {
      switch self {
      case .dataAndChanges: []
      case .data: ["rdb-only 1"]
      case .libraries: ["rdb-only 1", "rdb-filter-only functions"]
      }
    }
  }

  /// The offset of Redis's changes up to which they are in the cluster. Redis is told, so that its WAIT counts them.
  var applied: UInt64 = 0
  /// The offset up to which ``next()`` has returned changes.
  var offset: UInt64 { start + changes.takenBytes }
  private(set) var link: RedisConnection?

  private let source: RedisSourceURL
  private let patience: ImportSourceRetrier
  /// The name of the history that the offsets refer to.
  private(set) var history = ""
  private var (start, received): (UInt64, UInt64) = (0, 0)
  private let backlog: ScratchFile
  private var backlogOffset: UInt64 = 0
  private var changes = ImportMemoryLimit.parser(passesOn: true)
  private var acknowledgedAt = 0
  private var stateAtRequest = Reply.null

  /// A Redis pings its replicas every ten seconds by default, and gives up on them after a minute.
  private static let silenceMilliseconds = 60_000

  init(_ source: RedisSourceURL, _ patience: ImportSourceRetrier) throws {
    (self.source, self.patience, backlog) = (source, patience, try ScratchFile())
  }

  var unreadable: NodeError {
    .notInTime("the source \(source.endpoint) doesn't follow the Redis replication protocol")
  }

  /// Connects, asks for the changes from an offset on, and returns the words of the answer.
  private func request(_ position: String, options: [String] = [], meanwhile: () throws -> Void = {}) throws
    -> (RedisConnection, [Substring])
  {
    self.link = nil
    let link = try source.open(seconds: patience.seconds)
    // A server refuses the options that it doesn't know. Without a version, Valkey 9 sends no expiring fields.
    let settings = (["capa eof capa psync2", "version 9.0.0"] + options).map { "REPLCONF \($0)" }
    stateAtRequest = try link.ask(all: (["INFO replication"] + settings).map { [Bytes](command: $0) })[0]
    link.queue([Bytes](command: "PSYNC \(position)"))
    let answer = try nextLine(of: link, meanwhile).escapingControls { $0.escaped(asASCII: true) }
    guard answer.hasPrefix("+") else {
      try ImportSourceRetrier.TransientProblem.check(String(answer.dropFirst()), of: source)
      throw NodeError.notInTime(
        "the source \(source.endpoint) accepts no replica: \(answer.dropFirst().prefix(300)). "
          + "Allow PSYNC and REPLCONF, or import a file that it has saved")
    }
    self.link = link
    return (link, answer.split(separator: " "))
  }

  /// Redis sends empty lines while it prepares the file.
  private func nextLine(of link: RedisConnection, _ meanwhile: () throws -> Void) throws -> String {
    while true {
      let line = try link.receive { try $0.line() }
      if !line.isEmpty { return line }
      try meanwhile()
    }
  }

  /// Receives the file with the data. If the connection is lost, it asks for a new one.
  func receiveFile(_ line: ProgressLine, _ extent: RequestedContent, meanwhile: () throws -> Void = {}) throws
    -> InputFile
  {
    var file = try patience.outlast { try download(line, options: extent.options, meanwhile) }
    // Redis shares a file that it's already writing for another replica, and only the changes make up for its age. Its
    // next file begins after this one has ended, and so after the first request.
    if extent != .dataAndChanges, stateAtRequest.field("master_replid") == history,
      start < stateAtRequest.field("master_repl_offset").flatMap({ UInt64($0) }) ?? 0
    {
      try file.removeAll()
      file = try patience.outlast { try download(line, options: extent.options, meanwhile) }
    }
    return InputFile(file, named: "the data of \(source.endpoint)")
  }

  private func download(_ line: ProgressLine, options: [String], _ meanwhile: () throws -> Void) throws
    -> ScratchFile
  {
    let (link, answer) = try request("? -1", options: options, meanwhile: meanwhile)
    guard answer.count == 3, answer[0] == "+FULLRESYNC", let offset = UInt64(answer[2]), offset < 1 << 63
    else {
      throw unreadable
    }
    (history, start, received, applied) = (String(answer[1]), offset, offset, 0)
    // The file has either a length before it, or the same 40 bytes before and after it.
    let (head, file) = (try nextLine(of: link, meanwhile), try ScratchFile())
    let mark = head.hasPrefix("$EOF:") ? Bytes(head.utf8.dropFirst(5)) : nil
    guard let length = mark == nil ? Int(head.dropFirst()) : .max, length >= 0, mark?.count ?? 40 == 40 else {
      throw unreadable
    }
    var tail = Bytes()
    while file.bytes < length, tail != mark {
      let piece = try link.receive { $0.count > 0 ? $0.take(upTo: length - Int(file.bytes)) : nil }
      try file.append(piece)
      tail = (tail + piece.suffix(40)).suffix(40)
      line.tell("receiving the data of \(source.endpoint): \(file.bytes >> 20) MiB")
      try meanwhile()
    }
    return file
  }

  /// Moves the changes that have arrived to the backlog, without waiting. If the connection is lost, it continues
  /// on a new one.
  func receive() throws {
    guard let link else { return try reconnect() }
    do {
      if SystemClock.milliseconds - acknowledgedAt >= 1_000 { acknowledge() }
      // A limit lets the import proceed, however fast the changes come.
      for _ in 0..<256 {
        let hasMore = try link.exchange()
        received += UInt64(link.input.count)
        try backlog.append(link.input.take(upTo: .max))
        guard hasMore else { break }
      }
      // Acknowledgements count as activity of the link, so only arrivals tell that Redis is there.
      if received > heard.offset { heard = (received, SystemClock.milliseconds) }
      guard SystemClock.milliseconds - heard.time > max(Self.silenceMilliseconds, patience.seconds * 1_000)
      else {
        return
      }
    } catch is NodeError {}
    try reconnect()
  }

  private lazy var heard = (offset: received, time: SystemClock.milliseconds)

  func acknowledge() {
    acknowledgedAt = SystemClock.milliseconds
    link?.queue([Bytes](command: "REPLCONF ACK \(applied)"))
  }

  /// Continues on a new connection, after the changes that have arrived.
  func reconnect() throws {
    let (_, answer) = try patience.outlast { try request("\(history) \(received + 1)") }
    let named = answer.count > 1 ? String(answer[1]) : history
    guard answer.first != "+CONTINUE" else {
      (history, heard.time) = (named, SystemClock.milliseconds)
      return
    }
    link = nil
    // A replica would now drop its data and start over. But the source may have restarted without any, and clients
    // may already be using the cluster.
    throw NodeError.notInTime(
      named == history
        ? "the connection to \(source.endpoint) was lost, and it no longer has the changes since then. "
          + "Raise its repl-backlog-size, and run the import again with --flush"
        : "the source \(source.endpoint) has restarted, or got other data. The cluster keeps what it has received, "
          + "which may be more than the source has now. If the source's data is right, run the import again with --flush"
    )
  }

  /// Returns the next change that has arrived.
  func next() throws -> [Bytes]? {
    while true {
      do { if let change = try changes.next() { return change.items.compactMap(\.content) } } catch {
        throw ImportMemoryLimit.refusal(after: error, of: "\(source.endpoint)") ?? unreadable
      }
      guard backlogOffset < backlog.bytes else { return nil }
      let piece = try backlog.read(1 << 20, at: backlogOffset)
      changes.append(piece)
      backlogOffset += UInt64(piece.count)
      guard backlogOffset == backlog.bytes else { continue }
      try backlog.removeAll()
      backlogOffset = 0
    }
  }
}
