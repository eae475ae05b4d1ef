import RaftCore

/// The progress of reading an object, over any number of requests.
struct ResumableDownload {
  let key: String
  /// The number of bytes that have arrived.
  private(set) var count: UInt64 = 0
  /// The size of the object, if the server has told it.
  private(set) var total: UInt64?
  /// The version of the object that the bytes belong to.
  private var tag: String?
  /// The offset of the next byte in the current response; nil before its first one.
  private var offset: UInt64?

  init(of key: String) { self.key = key }

  /// The error for an object that has changed between two requests.
  var replaced: BackupError { BackupError("\(key) was replaced during the download; try again", status: 412) }

  /// Begins a request, and returns its header fields.
  mutating func begin() -> [(String, String)] {
    offset = nil
    return count == 0 ? [] : [("range", "bytes=\(count)-")] + (tag.map { [("if-match", $0)] } ?? [])
  }

  /// Returns those bytes of a response that are new. A server or a proxy may ignore the range, and start over.
  mutating func take(_ bytes: Bytes, after head: HTTPResponseHead) throws(BackupError) -> Bytes {
    let start = if let offset { offset } else { try check(head) }
    let end = start + UInt64(bytes.count)
    defer { (offset, count) = (end, max(count, end)) }
    return start == count ? bytes : Bytes(bytes.dropFirst(Int(clamping: count - start)))
  }

  /// Returns the offset at which a response begins.
  private mutating func check(_ head: HTTPResponseHead) throws(BackupError) -> UInt64 {
    guard count == 0 || head["etag"] == tag else { throw replaced }
    tag = head["etag"]
    guard head.status == 206 else {
      total = head["content-length"].flatMap { UInt64($0) }
      return 0
    }
    let numbers = (head["content-range"] ?? "").split { !$0.isNumber }.compactMap { UInt64($0) }
    guard let start = numbers.first, start <= count else {
      throw BackupError("the server sent the wrong byte range of \(key)", isPassing: true)
    }
    if numbers.count == 3 { total = numbers[2] }
    return start
  }
}
