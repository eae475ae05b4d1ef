import RaftCore
import RaftServer

/// The `If-Match` and `If-None-Match` of a request (RFC 9110, section 13). A key's entity tag is its version, and an absent key
/// has the version 0.
struct VersionConditions {
  private enum Tags: Equatable {
    case any
    /// The tags that can match. Others are left out.
    case versions([UInt64])

    func match(_ version: UInt64) -> Bool {
      guard case .versions(let versions) = self else { return version != 0 }
      return versions.contains(version)
    }
  }

  private let required: Tags?
  private let excluded: Tags?

  init(_ request: HTTPRequest) throws(KeyAPIError) {
    required = try Self.tags(in: request[.ifMatch], acceptsWeak: false)
    excluded = try Self.tags(in: request[.ifNoneMatch], acceptsWeak: true)
  }

  var isEmpty: Bool { required == nil && excluded == nil }

  /// The only version for which they hold, if they have one of the two usual forms. A write then needs no read before it.
  var soleVersion: UInt64? {
    switch (required, excluded) {
    case (.versions(let versions)?, nil) where versions.count == 1: versions[0]
    case (nil, .any?): 0
    default: nil
    }
  }

  func requirementHolds(for version: UInt64) -> Bool { required?.match(version) ?? true }
  func excludes(_ version: UInt64) -> Bool { excluded?.match(version) ?? false }

  /// A malformed field is an error. If it were ignored, the write would replace what its sender meant to protect.
  private static func tags(in field: ArraySlice<UInt8>?, acceptsWeak: Bool) throws(KeyAPIError) -> Tags? {
    guard var rest = field else { return nil }
    guard !rest.elementsEqual("*".utf8) else { return .any }
    let quote = UInt8(ascii: "\"")
    var versions: [UInt64] = []
    repeat {
      let isWeak = rest.starts(with: "W/".utf8)
      rest = rest.dropFirst(isWeak ? 2 : 0)
      guard rest.popFirst() == quote, let end = rest.firstIndex(of: quote) else {
        throw KeyAPIError(.badCondition, "If-Match and If-None-Match take *, or ETags with their quotes")
      }
      let tag = String(decoding: rest[..<end], as: UTF8.self)
      if let version = UInt64(tag), tag == String(version), (1..<WatchedKey.absence).contains(version),
        acceptsWeak || !isWeak
      {
        versions.append(version)
      }
      rest = rest[(end + 1)...].drop { ", \t".utf8.contains($0) }
    } while !rest.isEmpty
    return .versions(versions)
  }
}
