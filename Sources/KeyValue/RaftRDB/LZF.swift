import RaftCore

/// The compression of long strings. A control byte announces either literal bytes, or a copy of earlier output.
enum LZF {
  /// The most output for one byte of input: three bytes can ask for a copy of 264.
  static let ratioMax = 88

  /// Returns nil unless the input expands to exactly `count` bytes.
  static func expand(_ input: Bytes, to count: Int) -> Bytes? {
    guard count <= input.count * ratioMax else { return nil }
    var isWhole = false
    let output = Bytes(unsafeUninitializedCapacity: count) { buffer, filled in
      let output = UnsafeMutableRawBufferPointer(UnsafeMutableBufferPointer(rebasing: buffer[..<count]))
      isWhole = input.withUnsafeBytes { expand($0, into: output) }
      filled = isWhole ? count : 0
    }
    return isWhole ? output : nil
  }

  private static func expand(_ input: UnsafeRawBufferPointer, into output: UnsafeMutableRawBufferPointer)
    -> Bool
  {
    guard let source = input.baseAddress, let target = output.baseAddress else { return false }
    var (read, written) = (0, 0)
    while read < input.count {
      let control = Int(input[read])
      read += 1
      if control < 32 {
        let length = control + 1
        guard length <= input.count - read, length <= output.count - written else { return false }
        (target + written).copyMemory(from: source + read, byteCount: length)
        (read, written) = (read + length, written + length)
        continue
      }
      var length = control >> 5 + 2
      guard input.count - read >= (length == 9 ? 2 : 1) else { return false }
      if length == 9 { (length, read) = (length + Int(input[read]), read + 1) }
      let start = written - ((control & 31) << 8 + Int(input[read]) + 1)
      read += 1
      guard start >= 0, length <= output.count - written else { return false }
      // A copy may reach into its own output, which repeats a pattern.
      while length > 0 {
        let step = min(length, written - start)
        (target + written).copyMemory(from: target + start, byteCount: step)
        (length, written) = (length - step, written + step)
      }
    }
    return written == output.count
  }
}
