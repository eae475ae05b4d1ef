import RaftCore

/// The hash XXH3 with no seed and the default secret. Redis compares strings by its form with 64 bits, and the entries of
/// streams by that with 128.
package enum XXH3 {
  /// The constants of the algorithm.
  private static let secret =
    ([
      0xB8FE_6C39_23A4_4BBE, 0x7C01_812C_F721_AD1C, 0xDED4_6DE9_8390_97DB, 0x7240_A4A4_B7B3_671F,
      0xCB79_E64E_CCC0_E578, 0x825A_D07D_CCFF_7221, 0xB808_4674_F743_248E, 0xE035_90E6_813A_264C,
      0x3C28_52BB_91C3_00CB, 0x88D0_658B_1B53_2EA3, 0x7164_4897_A20D_F94E, 0x3819_EF46_A9DE_ACD8,
      0xA8FA_763F_E39C_343F, 0xF9DC_BBC7_C70B_4F1D, 0x8A51_E04B_CDB4_5931, 0xC89F_7EC9_D978_7364,
      0xEAC5_AC83_34D3_EBC3, 0xC581_A0FF_FA13_63EB, 0x170D_DD51_B7F0_DA49, 0xD316_5526_29D4_689E,
      0x2B16_BE58_7D47_A1FC, 0x8FF8_B8D1_7AD0_31CE, 0x45CB_3A8F_9516_0428, 0xAFD7_FBCA_BB4B_407E,
    ] as [UInt64]).reduce(into: Bytes()) { $0.append(bigEndian: $1) }
  private static let primes: [UInt64] = [
    0x9E37_79B1_85EB_CA87, 0xC2B2_AE3D_27D4_EB4F, 0x1656_67B1_9E37_79F9, 0x85EB_CA77_C2B2_AE63,
    0x27D4_EB2F_1656_67C5,
  ]
  private static let smallPrimes: [UInt64] = [0x9E37_79B1, 0x85EB_CA77, 0xC2B2_AE3D]

  package static func hash(_ bytes: Bytes) -> UInt64 { bytes.lend(hash(borrowed:)) }

  static func hash(borrowed bytes: BorrowedBytes) -> UInt64 {
    secret.lend {
      bytes.count <= 16 ? short(bytes, $0) : bytes.count <= 240 ? medium(bytes, $0) : long(bytes, $0)
    }
  }

  private static func short(_ input: BorrowedBytes, _ secret: BorrowedBytes) -> UInt64 {
    func mask(_ offset: Int) -> UInt64 {
      secret.littleEndian(at: offset) ^ secret.littleEndian(at: offset + 8)
    }
    func number(_ bytes: some Sequence<UInt8>) -> UInt64 {
      bytes.reversed().reduce(0) { $0 << 8 | UInt64($1) }
    }
    let (count, length) = (input.count, UInt64(input.count))
    if count > 8 {
      let (low, high) = (input.littleEndian(at: 0) ^ mask(24), input.littleEndian(at: count - 8) ^ mask(40))
      return spread(length &+ low.byteSwapped &+ high &+ fold(low, high))
    }
    if count >= 4 {
      let factor: UInt64 = 0x9FB2_1C65_1E98_DF25
      var state = number(Bytes(input.elements.suffix(4)) + input.elements.prefix(4)) ^ mask(8)
      state = (state ^ rotated(state, by: 49) ^ rotated(state, by: 24)) &* factor
      state ^= (state >> 35) &+ length
      return shifted(state &* factor, by: 28)
    }
    var state = mask(56)
    if count > 0 {
      state = number([input[count - 1], UInt8(count), input[0], input[count / 2]])
      state ^= shifted(secret.littleEndian(at: 0), by: 32) & 0xFFFF_FFFF
    }
    state = shifted(state, by: 33) &* primes[1]
    return shifted(shifted(state, by: 29) &* primes[2], by: 32)
  }

  private static func medium(_ input: BorrowedBytes, _ secret: BorrowedBytes) -> UInt64 {
    var state = UInt64(input.count) &* primes[0]
    func add(_ offset: Int, key: Int) {
      state &+= fold(input.littleEndian(at: offset), input.littleEndian(at: offset + 8), secret, at: key)
    }
    if input.count <= 128 {
      for round in 0...(input.count - 1) / 32 {
        add(16 * round, key: 32 * round)
        add(input.count - 16 * (round + 1), key: 32 * round + 16)
      }
    } else {
      for round in 0..<8 { add(16 * round, key: 16 * round) }
      state = spread(state)
      for round in 8..<input.count / 16 { add(16 * round, key: 16 * round - 125) }
      add(input.count - 16, key: 119)
    }
    return spread(state)
  }

  private static func long(_ input: BorrowedBytes, _ secret: BorrowedBytes) -> UInt64 {
    merged(lanes(input, secret), into: UInt64(input.count) &* primes[0], secret, at: 11)
  }

  private static func lanes(_ input: BorrowedBytes, _ secret: BorrowedBytes) -> [UInt64] {
    var lanes = [
      smallPrimes[2], primes[0], primes[1], primes[2], primes[3], smallPrimes[1], primes[4], smallPrimes[0],
    ]
    func add(_ offset: Int, key: Int) {
      for lane in 0..<8 {
        let word = input.littleEndian(at: offset + 8 * lane)
        let keyed = word ^ secret.littleEndian(at: key + 8 * lane)
        lanes[lane ^ 1] &+= word
        lanes[lane] &+= (keyed & 0xFFFF_FFFF) &* (keyed >> 32)
      }
    }
    for stripe in 0..<(input.count - 1) / 64 {
      add(64 * stripe, key: stripe % 16 * 8)
      guard stripe % 16 == 15 else { continue }
      for lane in 0..<8 {
        let key = secret.littleEndian(at: 128 + 8 * lane)
        lanes[lane] = (shifted(lanes[lane], by: 47) ^ key) &* smallPrimes[0]
      }
    }
    add(input.count - 64, key: 121)
    return lanes
  }

  private static func merged(_ lanes: [UInt64], into start: UInt64, _ secret: BorrowedBytes, at key: Int)
    -> UInt64
  {
    var state = start
    for lane in [0, 2, 4, 6] { state &+= fold(lanes[lane], lanes[lane + 1], secret, at: key + 8 * lane) }
    return spread(state)
  }

  private static func fold(_ one: UInt64, _ two: UInt64, _ secret: BorrowedBytes, at key: Int) -> UInt64 {
    fold(one ^ secret.littleEndian(at: key), two ^ secret.littleEndian(at: key + 8))
  }

  private static func fold(_ one: UInt64, _ two: UInt64) -> UInt64 {
    let product = one.multipliedFullWidth(by: two)
    return product.high ^ product.low
  }

  private static func spread(_ state: UInt64) -> UInt64 {
    shifted(shifted(state, by: 37) &* 0x1656_6791_9E37_79F9, by: 32)
  }

  private static func shifted(_ state: UInt64, by bits: UInt64) -> UInt64 { state ^ state >> bits }
  static func rotated(_ state: UInt64, by bits: UInt64) -> UInt64 {
    state << bits | state >> (64 - bits)
  }
}

// MARK: - 128 bits

extension XXH3 {
  typealias Wide = (high: UInt64, low: UInt64)

  /// Returns the hash of at least eight bytes.
  static func wideHash(_ bytes: Bytes) -> Wide {
    precondition(bytes.count >= 8, "the cases for shorter inputs are missing")
    return secret.lend { secret in
      bytes.lend { input -> Wide in
        if input.count <= 16 { return shortWide(input, secret) }
        if input.count <= 240 { return mediumWide(input, secret) }
        let (lanes, length) = (lanes(input, secret), UInt64(input.count))
        return (
          merged(lanes, into: ~(length &* primes[1]), secret, at: 117),
          merged(lanes, into: length &* primes[0], secret, at: 11)
        )
      }
    }
  }

  private static func shortWide(_ input: BorrowedBytes, _ secret: BorrowedBytes) -> Wide {
    func mask(_ offset: Int) -> UInt64 {
      secret.littleEndian(at: offset) ^ secret.littleEndian(at: offset + 8)
    }
    let (first, last) = (input.littleEndian(at: 0), input.littleEndian(at: input.count - 8))
    guard input.count > 8 else {
      var state = (first ^ mask(16)).multipliedFullWidth(by: primes[0] &+ 32)
      state.high &+= state.low << 1
      state.low = shifted(state.low ^ state.high >> 3, by: 35) &* 0x9FB2_1C65_1E98_DF25
      return (spread(state.high), shifted(state.low, by: 28))
    }
    var state = (first ^ last ^ mask(32)).multipliedFullWidth(by: primes[0])
    let keyed = last ^ mask(48)
    state.low &+= UInt64(input.count - 1) << 54
    state.high &+= keyed &+ (keyed & 0xFFFF_FFFF) &* (smallPrimes[1] - 1)
    let product = (state.low ^ state.high.byteSwapped).multipliedFullWidth(by: primes[1])
    return (spread(product.high &+ state.high &* primes[1]), spread(product.low))
  }

  private static func mediumWide(_ input: BorrowedBytes, _ secret: BorrowedBytes) -> Wide {
    let (count, length) = (input.count, UInt64(input.count))
    var (low, high) = (length &* primes[0], UInt64(0))
    func mixed(_ state: UInt64, _ own: Int, _ other: Int, key: Int) -> UInt64 {
      let folded = fold(input.littleEndian(at: own), input.littleEndian(at: own + 8), secret, at: key)
      return (state &+ folded) ^ (input.littleEndian(at: other) &+ input.littleEndian(at: other + 8))
    }
    func add(_ one: Int, _ two: Int, key: Int) {
      (low, high) = (mixed(low, one, two, key: key), mixed(high, two, one, key: key + 16))
    }
    if count <= 128 {
      for round in (0...(count - 1) / 32).reversed() {
        add(16 * round, count - 16 * (round + 1), key: 32 * round)
      }
    } else {
      for round in 0..<4 { add(32 * round, 32 * round + 16, key: 32 * round) }
      (low, high) = (spread(low), spread(high))
      for round in 4..<count / 32 { add(32 * round, 32 * round + 16, key: 32 * round - 125) }
      add(count - 16, count - 32, key: 103)
    }
    let upper: UInt64 = low &* primes[0] &+ high &* primes[3]
    return (0 &- spread(upper &+ length &* primes[1]), spread(low &+ high))
  }
}
