import Foundation
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKVMachine

@Suite("80-bit numbers")
struct ExtendedPrecisionFloatTests {
  /// A number with many digits before and after the point, and exponents that make it huge or tiny.
  private static func randomText(_ random: inout RandomSource) -> String {
    func digits(_ longest: UInt64) -> String {
      String((0..<(random.next() % longest)).map { _ in Character(String(random.next() % 10)) })
    }
    let sign = random.next() % 4 == 0 ? "-" : ""
    let longest: UInt64 = random.next() % 8 == 0 ? 600 : 24
    let whole = digits(longest)
    let fraction = random.next() % 2 == 0 ? "." + digits(longest) : ""
    let reach: UInt64 = [6, 60, 5_000][Int(random.next() % 3)]
    let exponent = random.next() % 2 == 0 ? "e\(Int(random.next() % (2 * reach)) - Int(reach))" : ""
    return sign + whole + fraction + exponent
  }

  #if arch(x86_64)
  /// The result of the C library where the processor has such numbers, or nil if it rejects them.
  private static func expected(_ left: String, _ right: String) -> String? {
    func number(_ text: String) -> Float80? {
      var end: UnsafeMutablePointer<CChar>?
      return text.withCString { start in
        errno = 0
        let number = strtold(start, &end)
        guard let end, end != UnsafeMutablePointer(mutating: start), end.pointee == 0 else { return nil }
        return errno == ERANGE && (number == 0 || number.isInfinite) ? nil : number
      }
    }
    guard let first = number(left), let second = number(right) else { return nil }
    let sum = first + second
    guard sum.isFinite else { return "infinite" }
    var text = withVaList([sum]) { arguments in
      var buffer = [CChar](repeating: 0, count: 5_120)
      vsnprintf(&buffer, buffer.count, "%.17Lf", arguments)
      return String(decoding: buffer.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
    }
    while text.hasSuffix("0") { text.removeLast() }
    if text.hasSuffix(".") { text.removeLast() }
    return text == "-0" ? "0" : text
  }

  @Test("Sums match those of processors with such numbers", .long)
  func sums() {
    let seed: UInt64 = 1
    var random = RandomSource(seed: seed)
    let edges = [
      "1e-4950", "1.8e-4951", "1.9e-4951", "1e-9999", "1.1e4932", "1.19e4932", "9223372036854775808.5",
      "36893488147419103233", "36893488147419103233." + String(repeating: "0", count: 300) + "1",
      "0x1.00000000000000018p0", "0x1p-16445", "0x1p-16446", "0x1.8p-16446", "0x1p16383", "0x1p16384",
      "0e99999",
      "0.1", "-0", "0.5e-17", "1.0000000000000000000542101086242752217003726400434970855712890625",
    ]
    for _ in 0..<1_000 {
      let left =
        random.next() % 8 == 0 ? edges[Int(random.next() % UInt64(edges.count))] : Self.randomText(&random)
      let right =
        random.next() % 8 == 0 ? edges[Int(random.next() % UInt64(edges.count))] : Self.randomText(&random)
      var sum: String?
      if let first = ExtendedPrecisionFloat(Bytes(left.utf8)),
        let second = ExtendedPrecisionFloat(Bytes(right.utf8))
      {
        let result = first + second
        sum = result.isInfinite ? "infinite" : result.text
      }
      #expect(sum == Self.expected(left, right), "\(left) + \(right), seed \(seed)")
    }
  }
  #endif
}
