import RaftCore
import RaftKVClient
import RaftOperator
import RaftSystem
import RaftTransport

/// A connection in the Redis protocol, to a node or to a Redis. It sends and receives at the same time, so that a
/// long pipeline blocks neither side.
final class RedisConnection {
  let address: String
  var input = ImportMemoryLimit.parser(passesOn: false)
  /// The time when bytes last moved, or were first expected, in milliseconds.
  private(set) var activeAt = SystemClock.milliseconds

  private let stream: BlockingStream
  private let session: TLSSession?
  private let seconds: Int
  private var output = Bytes()
  /// The number of bytes of ``output`` that have moved on to ``sealed``.
  private var position = 0
  /// The bytes that are next for the socket.
  private var sealed = ArraySlice<UInt8>()

  private static let chunkBytes = 256 << 10

  /// - Parameter seconds: The time for which the other side may be silent.
  init(to endpoint: Endpoint, _ session: TLSSession?, seconds: Int) throws(NodeError) {
    (address, self.session, self.seconds) = ("\(endpoint)", session, seconds)
    stream = try NodeRequestClient.open(endpoint, session, seconds: seconds)
  }

  var unsentBytes: Int { output.count - position + sealed.count }

  /// Adds a command to the output. ``exchange()`` sends it.
  func queue(_ words: [Bytes]) {
    if position > 0, position >= output.count / 2 { (output, position) = (Bytes(output[position...]), 0) }
    queue(words.count, after: "*")
    for word in words {
      queue(word.count, after: "$")
      output.reserveCapacity(word.count > Self.chunkBytes ? output.count + word.count + 1_024 : 0)
      output += word
      output.append(0x0D)
      output.append(0x0A)
    }
  }

  private func queue(_ number: Int, after mark: UnicodeScalar) {
    output.append(UInt8(ascii: mark))
    output.append(contentsOf: String(number).utf8)
    output.append(0x0D)
    output.append(0x0A)
  }

  /// Sends what the socket takes, and receives one chunk, without waiting.
  ///
  /// - Returns: Whether anything arrived.
  @discardableResult
  func exchange() throws(NodeError) -> Bool {
    while unsentBytes > 0 {
      if sealed.isEmpty {
        let piece = Bytes(output[position...].prefix(Self.chunkBytes))
        position += piece.count
        sealed = (session?.write(piece) ?? piece)[...]
      }
      // After an error, the other side may still have said why it closed the connection.
      let count = sealed.withUnsafeBytes { SystemSocket.offer($0, to: stream.descriptor) }
      guard count > 0 else { break }
      (sealed, activeAt) = (sealed.dropFirst(count), SystemClock.milliseconds)
    }
    let bytes: Bytes?
    do { bytes = try stream.arrivedBytes() } catch { bytes = [] }
    guard let bytes else { return false }
    guard !bytes.isEmpty else { throw .unreachable(address, .closed) }
    input.append(session.map { session in bytes.withUnsafeBytes { session.read($0) } } ?? bytes)
    if let failure = session?.failure { throw .unreachable(address, .notSecure(failure)) }
    activeAt = SystemClock.milliseconds
    return true
  }

  /// Waits until one of the links can exchange bytes, or for a tenth of a second.
  static func wait(for links: [RedisConnection]) {
    var polls = links.map {
      pollfd(
        fd: $0.stream.descriptor, events: Int16($0.unsentBytes > 0 ? POLLIN | POLLOUT : POLLIN), revents: 0)
    }
    _ = poll(&polls, nfds_t(polls.count), 100)
  }

  /// Throws if nothing has moved for too long, counted from `start` at the earliest.
  func checkSilence(since start: Int) throws(NodeError) {
    WaitNotice.during("an answer from \(address)", since: max(start, activeAt)) {}
    guard SystemClock.milliseconds - max(start, activeAt) > seconds * 1_000 else { return }
    throw .unreachable(address, .silent(seconds: seconds))
  }

  /// Returns the next answer that has arrived.
  func answer() throws(NodeError) -> Reply? {
    do { return try input.next() } catch {
      throw ImportMemoryLimit.refusal(after: error, of: address) ?? unreadable
    }
  }

  var unreadable: NodeError { .unreachable(address, .other("its answer is not in the Redis protocol")) }

  /// Exchanges bytes until `take` finds something in the input.
  func receive<Value>(_ take: (inout RESPReplyParser) throws -> Value?) throws(NodeError) -> Value {
    let start = SystemClock.milliseconds
    while true {
      do { if let value = try take(&input) { return value } } catch {
        throw ImportMemoryLimit.refusal(after: error, of: address) ?? unreadable
      }
      if try exchange() { continue }
      try checkSilence(since: start)
      Self.wait(for: [self])
    }
  }

  /// Sends commands, and waits for their answers.
  func ask(all commands: [[Bytes]]) throws(NodeError) -> [Reply] {
    for command in commands { queue(command) }
    return try commands.map { _ throws(NodeError) in try receive { try $0.next() } }
  }

  func ask(_ command: [Bytes]) throws(NodeError) -> Reply { try ask(all: [command])[0] }

  func ask(_ text: String) throws(NodeError) -> Reply { try ask([Bytes](command: text)) }
}
