import RaftCore
import Testing

@testable import RaftKV

@Suite("The buffers of shared steps")
struct FlatBytesTests {
  @Test("a buffer holds what an array would", arguments: 1...3)
  func sameAsArray(seed: UInt64) {
    var (random, model) = (RandomSource(seed: seed), Bytes())
    var buffer = FlatBytes()
    for _ in 0..<300 {
      let number = random.next() >> UInt64.random(in: 0..<64, using: &random)
      switch Int.random(in: 0..<20, using: &random) {
      case 0:
        buffer.removeAll()
        model = []
      case 1:
        let count = Int.random(in: 0...model.count, using: &random)
        buffer.keepFirst(count)
        model.removeLast(model.count - count)
      case 2..<10:
        buffer.append(decimal: number)
        model += String(number).utf8
      default:
        let bytes = Bytes(repeating: UInt8(truncatingIfNeeded: number), count: Int(number % 90_000))
        bytes.withUnsafeBytes { buffer.append($0) }
        model += bytes
      }
      let held = Bytes(buffer[0..<buffer.count])
      #expect(held == model)
    }
  }

  @Test("the scanner accepts only requests that the parser reads in the same way", arguments: 1...3)
  func sameAsParser(seed: UInt64) throws {
    var (random, acceptedCount) = (RandomSource(seed: seed), 0)
    for _ in 0..<1_000 {
      var bytes = Bytes("*3\r\n$3\r\nSET\r\n$0\r\n\r\n$10\r\n01234\r\n789\r\n".utf8)
      let place = Int.random(in: bytes.indices, using: &random)
      if Bool.random(using: &random) {
        bytes[place] = Bytes("*$\r\n0139-x".utf8).randomElement(using: &random) ?? 0
      } else {
        bytes.removeSubrange(place..<Int.random(in: place...bytes.count, using: &random))
      }
      let words: [Bytes]? = bytes.withUnsafeBytes {
        var scanner = WordScanner($0)
        guard let count = scanner.number(after: "*"), count > 0 else { return nil }
        let words = (0..<count).compactMap { _ in scanner.bulk().map { Bytes($0) } }
        return words.count == count ? words : nil
      }
      guard let words else { continue }
      var parser = RESPParser(wordBytesMax: 1_000)
      parser.append(bytes)
      #expect(try parser.next() == Words(words))
      acceptedCount += 1
    }
    #expect(acceptedCount > 100)
  }

  @Test(
    "a key that two clients of a step name is always noticed, also among thousands",
    arguments: [10, 400, 5_000])
  func claims(count: Int) {
    var (claims, falseAlarms) = (KeyClaims(), 0)
    for step in 0..<3 {
      claims.beginClient(isFirst: true)
      for number in 0..<count { Bytes("key:\(step):\(number)".utf8).withUnsafeBytes { claims.claim($0) } }
      #expect(!claims.hasConflict)
      for number in 0..<count {
        claims.beginClient(isFirst: false)
        Bytes("key:\(step):\(number)".utf8).withUnsafeBytes { claims.claim($0) }
        #expect(claims.hasConflict)
      }
      for number in 0..<10 {
        claims.beginClient(isFirst: false)
        Bytes("key:\(step - 1):\(number)".utf8).withUnsafeBytes { claims.claim($0) }
        if claims.hasConflict { falseAlarms += 1 }
      }
    }
    #expect(falseAlarms == 0 || count == 5_000)
  }
}
