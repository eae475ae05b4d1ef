import RaftCore
import RaftSystem
import Testing

@testable import RaftKV

@Suite("The buffers of requests and replies")
struct RequestBufferTests {
  @Test("a buffer holds what an array would", arguments: 1...3)
  func sameAsArray(seed: UInt64) {
    var (random, model, buffer) = (RandomSource(seed: seed), Bytes(), ByteBuffer())
    for _ in 0..<300 {
      let number = random.next() >> UInt64.random(in: 0..<64, using: &random)
      switch Int.random(in: 0..<20, using: &random) {
      case 0..<2:
        let isSame = buffer.take() == exchange(&model, with: [])
        #expect(isSame)
      case 2..<14:
        buffer.append(upTo: 20) { $0.append(decimal: number) }
        model += String(number).utf8
      default:
        let bytes = Bytes(repeating: UInt8(truncatingIfNeeded: number), count: Int(number % 30_000))
        buffer.append(bytes[...])
        model += bytes
      }
      #expect(buffer.count == model.count)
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
      let words: Words? = bytes.withUnsafeBytes {
        var scanner = RESPFramingScanner($0, wordBytesMax: 1_000)
        let size = scanner.measureRequest()
        var count: Int?
        let copy = Bytes(upTo: 100) { count = scanner.copyRequest(to: &$0) }
        #expect(size == count.map { _ in copy.count })
        return count.map { Words(copy[...], count: $0) }
      }
      guard let words else { continue }
      // A request that arrives byte by byte doesn't reach the scanner.
      var (parser, parsed) = (RESPParser(wordBytesMax: 1_000), Words?.none)
      for byte in bytes where parsed == nil {
        parser.append([byte])
        parsed = try parser.next()
      }
      #expect(parsed == words)
      acceptedCount += 1
    }
    #expect(acceptedCount > 100)
  }

  @Test("requests that arrive together come out in order, however their memory is shared", arguments: 1...3)
  func sharedMemory(seed: UInt64) throws {
    var (random, parser) = (RandomSource(seed: seed), RESPParser(wordBytesMax: 1 << 20))
    let requests = (0..<600).map { number in
      let sizes = [0, 3, 100, number % 50 == 0 ? 16_000 + number : 7].shuffled(using: &random)
      return Words(sizes.prefix(1 + number % 4).map { Bytes(repeating: UInt8(number % 251), count: $0) })
    }
    var rest = requests.flatMap { RESPWriter.encoded(.array($0.map { .bulk($0) }), version: 2) }[...]
    var parsed: [Words] = []
    while !rest.isEmpty {
      let piece = rest.prefix(Int.random(in: 1...40_000, using: &random))
      rest.removeFirst(piece.count)
      parser.append(Bytes(piece))
      // More bytes arrive while some requests still wait.
      for _ in 0..<Int.random(in: 0...100, using: &random) {
        if let next = try parser.next() { parsed.append(next) }
      }
    }
    while let next = try parser.next() { parsed.append(next) }
    #expect(parsed == requests && parser.heldBytes == 0 && !parser.isInRequest)
    #expect(parsed.allSatisfy { $0.detached == $0 && $0.detached.bytes.startIndex == 0 })
  }

  @Test(
    "a key that two clients of a step name is always noticed, also among thousands",
    arguments: [10, 400, 5_000])
  func claims(count: Int) {
    var (claims, falseAlarms) = (WriteGroupConflictDetector(), 0)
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
