import RaftJSON
import RaftSystem

/// Encodes requests. All requests are the same except for the key, so the encoder copies a template and
/// inserts the digits of the key.
struct BenchRequestEncoder {
  private struct Template {
    var bytes: [UInt8] = []
    /// The offset of the first digit of each number.
    var numbersAt: [Int] = []

    /// Adds a text in which `{n}` stands for a number, and `{value}` for the value.
    mutating func append(_ text: String, valueBytes: Int) {
      var rest = Array(text.utf8)[...]
      while let first = rest.first {
        if rest.starts(with: "{n}".utf8) {
          numbersAt.append(bytes.count)
          bytes += repeatElement(UInt8(ascii: "0"), count: digits)
          rest.removeFirst(3)
        } else if rest.starts(with: "{value}".utf8) {
          bytes += [UInt8](repeating: UInt8(ascii: "x"), count: valueBytes)
          rest.removeFirst(7)
        } else {
          bytes.append(first)
          rest.removeFirst()
        }
      }
    }

    init(text: String, valueBytes: Int) { append(text, valueBytes: valueBytes) }

    init(command: String, valueBytes: Int) {
      let words = command.split(separator: " ").map(String.init)
      bytes += "*\(words.count)\r\n".utf8
      for word in words {
        let length = Template(text: word, valueBytes: valueBytes).bytes.count
        append("$\(length)\r\n\(word)\r\n", valueBytes: valueBytes)
      }
    }
  }

  private static let digits = 12
  private let read: Template
  private let write: Template
  /// A harmless request for testing a node.
  let probe: [UInt8]
  /// The decimal digits of 0 to 9,999, with four bytes each.
  private let fours: [UInt8]

  init(_ plan: BenchPlan) {
    let valueBytes = max(0, plan.valueBytes)
    switch plan.wireProtocol {
    case .json:
      read = Template(text: #"{"type":"get","key":"key:{n}"}\#n"#, valueBytes: 0)
      write = Template(text: #"{"type":"put","key":"key:{n}","value":"{value}"}\#n"#, valueBytes: valueBytes)
      probe = read.bytes
    case .resp:
      read = Template(command: plan.readCommand, valueBytes: valueBytes)
      write = Template(command: plan.writeCommand, valueBytes: valueBytes)
      probe = Template(command: BenchPlan().readCommand, valueBytes: 0).bytes
    }
    let powers: [Int] = [1_000, 100, 10, 1]
    fours = (0..<10_000).flatMap { (number: Int) -> [UInt8] in
      powers.map { (power: Int) -> UInt8 in UInt8(ascii: "0") + UInt8(number / power % 10) }
    }
  }

  /// The size of the longest request, in bytes.
  var bytesMax: Int { max(read.bytes.count, write.bytes.count) }

  /// Writes a request and returns its size. There must be room for the longest request.
  func encode(_ nextKey: @autoclosure () -> UInt64, isRead: Bool, to place: UnsafeMutableRawPointer) -> Int {
    let template = isRead ? read : write
    memcpy(place, template.bytes, template.bytes.count)
    fours.withUnsafeBytes { fours in
      guard let base = fours.baseAddress else { return }
      for offset in template.numbersAt {
        let (key, digits) = (nextKey(), place + offset)
        memcpy(digits, base + Int(4 * (key / 100_000_000 % 10_000)), 4)
        memcpy(digits + 4, base + Int(4 * (key / 10_000 % 10_000)), 4)
        memcpy(digits + 8, base + Int(4 * (key % 10_000)), 4)
      }
    }
    return template.bytes.count
  }

  /// Returns the login request of a connection.
  static func login(_ wireProtocol: BenchPlan.WireProtocol, _ user: String, _ password: String) -> [UInt8] {
    switch wireProtocol {
    case .json:
      return JSONValue(inOrder: ["type": "login", "user": user, "password": password]).text + [10]
    case .resp:
      let words = ["AUTH", user, password].map { "$\($0.utf8.count)\r\n\($0)\r\n" }
      return Array("*3\r\n\(words.joined())".utf8)
    }
  }
}
