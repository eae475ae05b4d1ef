import RaftCZlib
import RaftCore

/// Unpacks a file as far as it is read, and starts over to go back.
///
/// Counter-example to an unpacked copy: the operator names an archive of logs by mistake, which fills the node's disk.
final class GzipReader {
  static let mark: Bytes = [0x1F, 0x8B]

  private let file: InputFile
  /// zlib remembers the address of its stream.
  private let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
  private var status: Int32
  /// The packed bytes that zlib hasn't taken yet, and the offset after them.
  private var input: (rest: ArraySlice<UInt8>, end: UInt64) = ([], 0)
  /// The latest unpacked chunk, and its offset.
  private var output: (piece: Bytes, start: UInt64) = ([], 0)

  init(_ file: InputFile) {
    self.file = file
    stream.initialize(to: z_stream())
    // 16 more bits of window select the format of gzip.
    status = inflateInit2_(stream, MAX_WBITS + 16, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
  }

  deinit {
    inflateEnd(stream)
    stream.deallocate()
  }

  /// Returns the unpacked chunk at an offset, and no bytes at the end.
  func read(at offset: UInt64) throws -> Bytes {
    if offset < output.start { (status, input, output) = (inflateReset(stream), ([], 0), ([], 0)) }
    while case let end = output.start + UInt64(output.piece.count), end <= offset {
      let piece = try nextChunk()
      guard !piece.isEmpty else { return [] }
      output = (piece, end)
    }
    return Bytes(output.piece[Int(offset - output.start)...])
  }

  private func nextChunk() throws -> Bytes {
    var (piece, room) = (Bytes(repeating: 0, count: InputFile.chunkBytes), InputFile.chunkBytes)
    while room > 0 {
      guard status == Z_OK || status == Z_STREAM_END else {
        let reason = stream.pointee.msg.map { String(cString: $0) } ?? "error \(status) of zlib"
        throw file.refusal(status == Z_BUF_ERROR ? "it is truncated" : "it can't be unpacked: \(reason)")
      }
      if input.rest.isEmpty {
        let packed = try file.read(input.end)
        input = (packed[...], input.end + UInt64(packed.count))
      }
      if status == Z_STREAM_END {
        guard !input.rest.isEmpty else { break }
        // Parallel compressors write several members.
        inflateReset(stream)
      }
      status = input.rest.withUnsafeMutableBufferPointer { packed in
        piece.withUnsafeMutableBufferPointer { piece in
          (stream.pointee.next_in, stream.pointee.avail_in) = (packed.baseAddress, UInt32(packed.count))
          stream.pointee.next_out = piece.baseAddress?.advanced(by: piece.count - room)
          stream.pointee.avail_out = UInt32(room)
          return inflate(stream, Z_NO_FLUSH)
        }
      }
      (input.rest, room) = (input.rest.suffix(Int(stream.pointee.avail_in)), Int(stream.pointee.avail_out))
    }
    piece.removeLast(room)
    return piece
  }
}
