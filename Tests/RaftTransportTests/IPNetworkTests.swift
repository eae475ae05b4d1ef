import Testing

@testable import RaftTransport

@Suite("IP addresses and networks")
struct IPNetworkTests {
  @Test(
    "a network has the addresses with its prefix, in either form of IPv4",
    arguments: [
      ("10.0.0.0/24", "10.0.0.255", true), ("10.0.0.0/24", "10.0.1.0", false),
      ("10.0.0.0/24", "::ffff:10.0.0.7", true), ("::ffff:10.0.0.0/120", "10.0.0.7", true),
      ("10.0.0.128/25", "10.0.0.127", false), ("10.0.0.128/25", "10.0.0.128", true),
      ("10.0.0.7", "10.0.0.7", true), ("10.0.0.7", "10.0.0.6", false), ("10.0.0.7", "::10.0.0.7", false),
      ("0.0.0.0/0", "203.0.113.9", true), ("0.0.0.0/0", "fd00::1", false), ("::/0", "fd00::1", true),
      ("::/0", "10.0.0.7", false), ("fd00::/63", "fd00:0:0:1::9", true),
      ("fd00::/64", "fd00:0:0:1::9", false),
    ])
  func membership(network: String, address: String, isInside: Bool) throws {
    #expect(try IPNetwork(network).contains(#require(IPAddress(address))) == isInside)
    #expect(try IPNetwork(IPNetwork(network).description) == IPNetwork(network))
  }

  @Test(
    "an invalid network gets an error that names the cause",
    arguments: [
      ("", "no IP address"), ("db1", "no IP address"), ("10.0.0", "no IP address"), ("/8", "no IP address"),
      ("10.0.0.7:5000", "no IP address"), ("[fd00::1]", "no IP address"), ("10.0.0.*", "no IP address"),
      ("10.0.0.0/", "0 to 32"), ("10.0.0.0/33", "0 to 32"), ("10.0.0.0/+8", "0 to 32"),
      ("10.0.0.0/255.0.0.0", "0 to 32"), ("fd00::/129", "0 to 128"),
      ("10.0.0.7/24", "10.0.0.0/24 for the network, or 10.0.0.7 for"),
    ])
  func errors(text: String, cause: String) {
    let error = #expect(throws: IPNetwork.ParsingError.self) { try IPNetwork(text) }
    #expect(error?.description.contains(cause) == true)
  }

  @Test("only 127.0.0.0/8 and ::1 are loopback")
  func loopback() {
    let addresses = [
      "127.0.0.1", "127.9.9.9", "::1", "::ffff:127.0.0.1", "::", "0.0.0.1", "::127.0.0.1", "1::1",
    ]
    #expect(addresses.filter { IPAddress($0)?.isLoopback == true } == Array(addresses.prefix(4)))
  }
}
