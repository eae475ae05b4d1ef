import DequeModule
import RaftCore

/// The input that a node reads ahead while a JSON client doesn't read its replies.
///
/// Otherwise, a client that writes a long pipeline before it reads, and the node, would wait for each other.
struct InputBacklog {
  private static let bytesMax = 128 << 20
  /// The size from which a chunk takes no more bytes. The node parses one chunk in a turn of its loop.
  private static let chunkBytes = 64 << 10

  private var chunks: Deque<Bytes> = []
  private(set) var bytes = 0
  /// Whether the end of the client's input follows the chunks.
  var isLast = false

  var isEmpty: Bool { bytes == 0 }
  var hasRoom: Bool { bytes < Self.bytesMax }

  mutating func append(_ more: Bytes) {
    bytes += more.count
    if chunks.last?.count ?? .max >= Self.chunkBytes { chunks.append([]) }
    chunks[chunks.count - 1] += more
  }

  mutating func takeChunk() -> Bytes? {
    let chunk = chunks.popFirst()
    bytes -= chunk?.count ?? 0
    return chunk
  }
}
