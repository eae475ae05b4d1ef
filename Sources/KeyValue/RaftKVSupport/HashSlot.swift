/// The hash slots of Redis Cluster.
package enum HashSlot {
  package static let count = 16_384

  /// Returns the slot of a key, which is the CRC-16 of the key, or of its first part in braces.
  package static func of(_ key: ArraySlice<UInt8>) -> Int {
    var hashed = key
    if let open = key.firstIndex(of: UInt8(ascii: "{")),
      let close = key[open...].firstIndex(of: UInt8(ascii: "}")), close > open + 1
    {
      hashed = key[open + 1..<close]
    }
    var sum: UInt16 = 0
    for byte in hashed {
      var mixed = sum >> 8 ^ UInt16(byte)
      mixed ^= mixed >> 4
      sum = sum << 8 ^ mixed << 12
      sum ^= mixed << 5 ^ mixed
    }
    return Int(sum) % count
  }
}
