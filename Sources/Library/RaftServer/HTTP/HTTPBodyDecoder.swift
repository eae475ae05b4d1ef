import RaftCore
import RaftText

/// Finds the content and the end of a request's body, which has a length or comes in chunks.
///
/// It accepts only the exact syntax of chunks. Otherwise, a proxy could see the end elsewhere, and pass on a request that it
/// took for content.
struct HTTPBodyDecoder {
  private enum State {
    case content(left: Int)
    case chunkSize
    case chunkEnd
    case trailers(count: Int)
  }

  /// The limits on a line with a chunk's size or a trailer, in bytes, and on the number of trailers.
  private static let lineBytesMax = 1_024
  private static let trailersMax = 64

  private let isChunked: Bool
  private var state: State

  /// - Parameter length: The size in bytes; nil for chunks.
  init(length: Int?) { (isChunked, state) = (length == nil, length.map { .content(left: $0) } ?? .chunkSize) }

  /// Moves the content from a position on to `content`, and returns whether the body has ended.
  mutating func decode(_ bytes: Bytes, from position: inout Int, into content: inout Bytes)
    throws(HTTPRequestError) -> Bool
  {
    while true {
      switch state {
      case .content(let left):
        let count = min(left, bytes.count - position)
        if count == bytes.count { content = bytes } else { content += bytes[position..<position + count] }
        position += count
        state = count < left ? .content(left: left - count) : .chunkEnd
        guard count == left, isChunked else { return count == left }
      case .chunkSize:
        guard let line = try Self.line(in: bytes, from: &position) else { return false }
        let size = try Self.size(in: line)
        state = size == 0 ? .trailers(count: 0) : .content(left: size)
      case .chunkEnd:
        guard let line = try Self.line(in: bytes, from: &position) else { return false }
        guard line.isEmpty else { throw HTTPRequestError(.badRequest, "a chunk is longer than its size") }
        state = .chunkSize
      case .trailers(let count):
        guard let line = try Self.line(in: bytes, from: &position) else { return false }
        guard !line.isEmpty else { return true }
        guard count < Self.trailersMax, line.drop(while: \.isTokenCharacter).first == UInt8(ascii: ":") else {
          throw HTTPRequestError(.badRequest, "a trailer is malformed, or there are too many")
        }
        state = .trailers(count: count + 1)
      }
    }
  }

  /// Takes a line without its end; nil if it's incomplete.
  private static func line(in bytes: Bytes, from position: inout Int) throws(HTTPRequestError)
    -> ArraySlice<UInt8>?
  {
    let window = bytes[position...].prefix(lineBytesMax)
    guard let end = window.firstIndex(of: 0x0A) else {
      guard window.count == lineBytesMax else { return nil }
      throw HTTPRequestError(.badRequest, "a line between chunks exceeds \(lineBytesMax) bytes")
    }
    let line = window[..<end]
    guard line.last == 0x0D, !line.dropLast().contains(where: \.isForbiddenInField) else {
      throw HTTPRequestError(.badRequest, "a line between chunks must end with CR LF, and have no controls")
    }
    position = end + 1
    return line.dropLast()
  }

  private static func size(in line: ArraySlice<UInt8>) throws(HTTPRequestError) -> Int {
    let digits = line.prefix { $0.hexadecimalValue != nil }
    let extensions = line[digits.endIndex...]
    guard extensions.isEmpty || extensions.trimmedBlanks.first == UInt8(ascii: ";"),
      let size = Int(String(decoding: digits, as: UTF8.self), radix: 16)
    else { throw HTTPRequestError(.badRequest, "a chunk must begin with its size in hexadecimal") }
    return size
  }
}
