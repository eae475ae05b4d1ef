import RaftSystem

/// Encodes requests. All requests are the same except for the key, so the encoder copies a template and
/// inserts the digits of the key.
struct RequestEncoder {
  private struct Template {
    var bytes: [UInt8]
    /// The offset of the key's first digit.
    var digitsAt: Int
  }

  private static let digits = 12
  private let read: Template
  private let write: Template
  /// The decimal digits of 0 to 9,999, with four bytes each.
  private let fours: [UInt8]

  init(_ wireProtocol: BenchPlan.WireProtocol, valueBytes: Int) {
    let value = String(repeating: "x", count: valueBytes)
    switch wireProtocol {
    case .json:
      read = Self.template(#"{"type":"get","key":"key:"#, "\"}\n")
      write = Self.template(#"{"type":"put","key":"key:"#, "\",\"value\":\"\(value)\"}\n")
    case .resp:
      read = Self.template("*2\r\n$3\r\nGET\r\n$16\r\nkey:", "\r\n")
      write = Self.template("*3\r\n$3\r\nSET\r\n$16\r\nkey:", "\r\n$\(valueBytes)\r\n\(value)\r\n")
    }
    fours = (0..<10_000).flatMap { number in
      [1_000, 100, 10, 1].map { UInt8(48 + number / $0 % 10) }
    }
  }

  /// The size of the longest request, in bytes.
  var bytesMax: Int { max(read.bytes.count, write.bytes.count) }

  /// Writes a request and returns its size. There must be room for the longest request.
  func encode(_ key: UInt64, isRead: Bool, to place: UnsafeMutableRawPointer) -> Int {
    let template = isRead ? read : write
    template.bytes.withUnsafeBytes { bytes in
      if let base = bytes.baseAddress { memcpy(place, base, bytes.count) }
    }
    fours.withUnsafeBytes { fours in
      guard let base = fours.baseAddress else { return }
      let digits = place + template.digitsAt
      memcpy(digits, base + Int(4 * (key / 100_000_000 % 10_000)), 4)
      memcpy(digits + 4, base + Int(4 * (key / 10_000 % 10_000)), 4)
      memcpy(digits + 8, base + Int(4 * (key % 10_000)), 4)
    }
    return template.bytes.count
  }

  /// Returns the login request of a connection.
  static func login(_ wireProtocol: BenchPlan.WireProtocol, _ user: String, _ password: String) -> [UInt8] {
    switch wireProtocol {
    case .json:
      let (user, password) = (BenchReport.quoted(user), BenchReport.quoted(password))
      return Array(#"{"type":"login","user":\#(user),"password":\#(password)}"#.utf8) + [10]
    case .resp:
      let words = ["AUTH", user, password].map { "$\($0.utf8.count)\r\n\($0)\r\n" }
      return Array("*3\r\n\(words.joined())".utf8)
    }
  }

  private static func template(_ before: String, _ after: String) -> Template {
    Template(
      bytes: Array((before + String(repeating: "0", count: digits) + after).utf8),
      digitsAt: before.utf8.count)
  }
}
