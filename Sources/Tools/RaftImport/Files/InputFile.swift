import RaftCZlib
import RaftCore
import RaftKV
import RaftOperator
import RaftStore
import RaftSystem

/// Bytes that can be read several times. What comes from a pipe or from gzip is first saved in a temporary file.
struct InputFile {
  let name: String
  /// Returns the piece at an offset, and no bytes at the end.
  let read: (_ offset: UInt64) throws -> Bytes

  private static let pieceBytes = 1 << 20
  private static let gzipMark: Bytes = [0x1F, 0x8B]

  /// Opens a file, or standard input for `-`.
  static func open(_ path: String) throws -> InputFile {
    let descriptor = path == "-" ? STDIN_FILENO : RaftSystem.open(path, O_RDONLY | O_CLOEXEC)
    func piece(at offset: UInt64?) throws(VolumeRefusal) -> Bytes {
      if descriptor >= 0, let bytes = SystemFile.read(pieceBytes, at: offset, from: descriptor) {
        return bytes
      }
      throw .noVolume("the file \(path) cannot be read: \(systemReason())")
    }
    var file = InputFile(name: path == "-" ? "standard input" : path) { try piece(at: $0) }
    if descriptor >= 0, lseek(descriptor, 0, SEEK_CUR) < 0 {
      let copy = try ScratchFile()
      while case let next = try piece(at: nil), !next.isEmpty { try copy.append(next[...]) }
      file = InputFile(copy, named: file.name)
    }
    return try file.read(0).starts(with: gzipMark) ? try file.unpacked() : file
  }

  /// Returns the error for a file that is refused as a whole.
  func refusal(_ reason: String) -> VolumeRefusal {
    .unfit("\(name) can't be imported: \(reason). Nothing was written")
  }

  private func unpacked() throws -> InputFile {
    // zlib remembers the address of its stream.
    let stream = UnsafeMutablePointer<z_stream>.allocate(capacity: 1)
    stream.initialize(to: z_stream())
    defer {
      inflateEnd(stream)
      stream.deallocate()
    }
    // 16 more bits of window select the format of gzip.
    var status = inflateInit2_(stream, MAX_WBITS + 16, ZLIB_VERSION, Int32(MemoryLayout<z_stream>.size))
    let copy = try ScratchFile()
    var (offset, rest, output) = (UInt64(0), Bytes()[...], Bytes(repeating: 0, count: Self.pieceBytes))
    while status == Z_OK || status == Z_STREAM_END {
      if rest.isEmpty {
        rest = try read(offset)[...]
        offset += UInt64(rest.count)
      }
      if status == Z_STREAM_END {
        guard !rest.isEmpty else { return InputFile(copy, named: name) }
        // Parallel compressors write several members.
        inflateReset(stream)
      }
      status = rest.withUnsafeMutableBufferPointer { input in
        output.withUnsafeMutableBufferPointer { output in
          (stream.pointee.next_in, stream.pointee.avail_in) = (input.baseAddress, UInt32(input.count))
          (stream.pointee.next_out, stream.pointee.avail_out) = (output.baseAddress, UInt32(output.count))
          return inflate(stream, Z_NO_FLUSH)
        }
      }
      rest = rest.suffix(Int(stream.pointee.avail_in))
      try copy.append(output.dropLast(Int(stream.pointee.avail_out)))
    }
    let reason = stream.pointee.msg.map { String(cString: $0) } ?? "error \(status) of zlib"
    throw refusal(status == Z_BUF_ERROR ? "it is truncated" : "it can't be unpacked: \(reason)")
  }
}

extension InputFile {
  init(_ file: ScratchFile, named name: String) {
    self.init(name: name) { try file.read(Self.pieceBytes, at: $0) }
  }
}
