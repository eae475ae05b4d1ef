import RaftCore

/// The encoding of a large command, as chunks that share their memory with the command. Each chunk is made when it
/// is needed.
///
/// Counter-example to encoding it at once: the loop stands still for a tenth of a second, and the node holds a request
/// of 128 MiB twice.
package struct CommandChunks: Sendable {
  /// The number of chunks, and their size together.
  package let count: Int
  package let bytes: Int
  /// Returns a chunk, which may be empty.
  package let piece: @Sendable (Int) -> ArraySlice<UInt8>
  /// The command that the chunks decode to; nil if only its bytes are known.
  package var command: (any Sendable)?
  /// Whether an ``IdempotentCommandPrefix`` precedes the command.
  package private(set) var isKeyed = false

  package init(count: Int, bytes: Int, piece: @escaping @Sendable (Int) -> ArraySlice<UInt8>) {
    (self.count, self.bytes, self.piece) = (count, bytes, piece)
  }

  package init(_ pieces: [ArraySlice<UInt8>]) {
    self.init(count: pieces.count, bytes: pieces.reduce(0) { $0 + $1.count }) { pieces[$0] }
  }

  package init(_ bytes: ArraySlice<UInt8>, isKeyed: Bool) {
    self.init([bytes])
    self.isKeyed = isKeyed
  }

  /// Returns the same chunks after another one.
  package func preceded(by head: Bytes) -> CommandChunks {
    CommandChunks(count: count + 1, bytes: bytes + head.count) { [piece] in
      $0 == 0 ? head[...] : piece($0 - 1)
    }
  }

  /// A position in the encoding.
  package struct Cursor: Sendable {
    /// The number of bytes before it.
    package private(set) var offset = 0
    private var next = 0
    private var rest: ArraySlice<UInt8> = []

    package init() {}

    /// Writes the next bytes, which must exist.
    package mutating func write(_ count: Int, of pieces: CommandChunks, into writer: inout ByteWriter) {
      let end = offset + count
      while offset < end {
        if rest.isEmpty { (rest, next) = (pieces.piece(next), next + 1) }
        let taken = rest.prefix(end - offset)
        writer.writeRaw(taken)
        (rest, offset) = (rest.dropFirst(taken.count), offset + taken.count)
      }
    }
  }
}
