import RaftSystem

/// An IPv4 or IPv6 address. An IPv4 address equals its form that is mapped to IPv6, in which a socket for both reports it.
package struct IPAddress: Hashable, Sendable, CustomStringConvertible {
  /// The 16 bytes of the IPv6 address, or of the mapped one.
  let bytes: [UInt8]

  private static let mappedPrefix: [UInt8] = [0, 0, 0, 0, 0, 0, 0, 0, 0, 0, 0xFF, 0xFF]

  /// Takes 4 or 16 bytes in network order.
  init(bytes: [UInt8]) { self.bytes = bytes.count == 4 ? Self.mappedPrefix + bytes : bytes }

  /// Parses an address without brackets or a port. Returns nil for anything else, such as a host name.
  package init?(_ text: String) {
    let isVersion6 = text.contains(":")
    var bytes = [UInt8](repeating: 0, count: isVersion6 ? 16 : 4)
    guard !text.utf8.contains(0), inet_pton(isVersion6 ? AF_INET6 : AF_INET, text, &bytes) == 1 else {
      return nil
    }
    self.init(bytes: bytes)
  }

  var isVersion4: Bool { bytes.starts(with: Self.mappedPrefix) }

  package var isLoopback: Bool {
    isVersion4 ? bytes[12] == 127 : bytes[15] == 1 && bytes[..<15].allSatisfy { $0 == 0 }
  }

  package var description: String {
    guard !isVersion4 else { return bytes[12...].map { String($0) }.joined(separator: ".") }
    var text = [CChar](repeating: 0, count: Int(INET6_ADDRSTRLEN))
    _ = inet_ntop(AF_INET6, bytes, &text, socklen_t(INET6_ADDRSTRLEN))
    return String(decoding: text.prefix { $0 != 0 }.map { UInt8(bitPattern: $0) }, as: UTF8.self)
  }

  /// Returns the address with zeros after its first bits.
  func keeping(bits: Int) -> IPAddress {
    IPAddress(
      bytes: bytes.enumerated().map { position, byte in
        byte & ~(UInt8.max >> min(max(bits - 8 * position, 0), 8))
      })
  }
}

/// A range of IPv4 or IPv6 addresses with the same prefix.
package struct IPNetwork: Hashable, Sendable, CustomStringConvertible {
  package struct ParsingError: Error, Hashable, CustomStringConvertible {
    package let description: String
  }

  private let first: IPAddress
  /// The length of the prefix, among the 128 bits of the IPv6 form.
  private let bits: Int

  /// Parses `ADDRESS/BITS`, or a single address.
  package init(_ text: String) throws(ParsingError) {
    let parts = text.split(separator: "/", maxSplits: 1, omittingEmptySubsequences: false)
    guard let address = IPAddress(String(parts[0])) else {
      throw ParsingError(
        description:
          "'\(text)' is no IP address or network; write one such as 10.0.0.7, 10.0.0.0/24 or fd00::/64, "
          + "without a host name, brackets or a port")
    }
    let bitsMax = parts[0].contains(":") ? 128 : 32
    let digits = parts.count == 2 ? String(parts[1]) : "\(bitsMax)"
    guard let length = Int(digits), "\(length)" == digits, (0...bitsMax).contains(length) else {
      throw ParsingError(description: "the prefix length in '\(text)' must be 0 to \(bitsMax)")
    }
    bits = 128 - bitsMax + length
    first = address.keeping(bits: bits)
    // The writer may have meant the one address, and would admit its whole network.
    guard first == address else {
      throw ParsingError(
        description:
          "'\(text)' has bits set after its prefix; write \(description) for the network, or \(address) for one machine"
      )
    }
  }

  /// An IPv6 network has no IPv4 address, not even `::/0`.
  package func contains(_ address: IPAddress) -> Bool {
    address.isVersion4 == first.isVersion4 && address.keeping(bits: bits) == first
  }

  package var description: String {
    bits == 128 ? "\(first)" : "\(first)/\(first.isVersion4 ? bits - 96 : bits)"
  }
}
