import RaftCSystem

/// The time from a start of the machine to its end.
package enum SystemBootIdentity {
  /// A text that differs for each boot; nil if the system hides it.
  package static var id: String? {
    #if canImport(Darwin)
    var bytes = [UInt8](repeating: 0, count: 64)
    var count = bytes.count
    guard sysctlbyname("kern.bootsessionuuid", &bytes, &count, nil, 0) == 0 else { return nil }
    return String(decoding: bytes.prefix { $0 != 0 }, as: UTF8.self)
    #else
    return FileSystemCalls.text(of: "/proc/sys/kernel/random/boot_id", upTo: 64)
    #endif
  }
}
