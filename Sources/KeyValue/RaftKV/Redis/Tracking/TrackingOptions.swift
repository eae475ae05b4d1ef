import RaftCore

/// A client's choices in CLIENT TRACKING and CLIENT CACHING.
struct TrackingOptions: Hashable, Sendable {
  /// The keys that the client is told about. The value is the word in the request.
  enum Mode: String {
    case off
    /// All that it reads.
    case on
    /// Those that it reads after CLIENT CACHING YES.
    case optIn = "optin"
    /// Those that it reads, except after CLIENT CACHING NO.
    case optOut = "optout"
    /// All with one of its prefixes.
    case broadcast = "bcast"
  }

  /// The maximum number of a client's prefixes, and of the bytes in one.
  static let prefixMax = 256

  var mode = Mode.off
  var prefixes: [Bytes] = []
  /// The client that gets the invalidations in place of this one.
  var redirect: UInt64?
  /// Whether the client's own writes invalidate nothing.
  var isNoLoop = false
  /// Whether CLIENT CACHING applies to the next command or transaction.
  var isMarked = false

  var isOn: Bool { if case .off = mode { false } else { true } }
  /// Whether the client may cache what its next command reads.
  var cachesNext: Bool { mode == .on || mode == (isMarked ? .optIn : .optOut) }
  /// The reply to CLIENT GETREDIR.
  var redirectNumber: Int64 { isOn ? Int64(redirect ?? 0) : -1 }

  /// Runs CLIENT TRACKING.
  ///
  /// - Parameter checkTarget: Throws unless the client may redirect to another one.
  mutating func change(by request: Words, checkTarget: (UInt64) throws(CommandError) -> Void)
    throws(CommandError)
  {
    var (new, modes, words) = (TrackingOptions(), Set<Mode>(), request.dropFirst(3))
    while let word = words.popFirst()?.lowered {
      if let mode = Mode(rawValue: word), mode != .on, mode != .off {
        modes.insert(mode)
      } else if word == "noloop" {
        new.isNoLoop = true
      } else if word == "prefix", let prefix = words.popFirst() {
        new.prefixes.append(prefix)
      } else if word == "redirect", let target = words.popFirst() {
        guard new.redirect == nil else {
          throw CommandError("ERR A client can only redirect to a single other client")
        }
        guard let id = NumberText.integer(target).map({ UInt64(clamping: $0) }) else { throw .notInteger }
        try checkTarget(id)
        new.redirect = id
      } else {
        throw CommandError("ERR syntax error")
      }
    }
    switch request[2].lowered {
    case "off": self = TrackingOptions()
    case "on":
      if let fault = fault(in: modes, hasPrefixes: !new.prefixes.isEmpty) ?? fault(adding: new.prefixes) {
        throw CommandError("ERR " + fault)
      }
      (new.mode, new.isMarked) = (modes.first ?? .on, isMarked)
      if new.mode == .broadcast, new.prefixes.isEmpty, !prefixes.contains([]) { new.prefixes = [[]] }
      new.prefixes = (prefixes + new.prefixes).sorted { $0.lexicographicallyPrecedes($1) }
      self = new
    default: throw CommandError("ERR syntax error")
    }
  }

  private func fault(in modes: Set<Mode>, hasPrefixes: Bool) -> String? {
    let isBroadcast = modes.contains(.broadcast)
    let advice = "before disabling tracking for this client, and then re-enabling it with a different mode."
    if hasPrefixes, !isBroadcast { return "PREFIX option requires BCAST mode to be enabled" }
    if isOn, isBroadcast != (mode == .broadcast) { return "You can't switch BCAST mode on/off \(advice)" }
    guard modes.count < 2 else {
      return isBroadcast
        ? "OPTIN and OPTOUT are not compatible with BCAST"
        : "You can't specify both OPTIN mode and OPTOUT mode"
    }
    return modes.union([mode]) == [.optIn, .optOut] ? "You can't switch OPTIN/OPTOUT mode \(advice)" : nil
  }

  private func fault(adding new: [Bytes]) -> String? {
    guard prefixes.count + new.count <= Self.prefixMax, new.allSatisfy({ $0.count <= Self.prefixMax }) else {
      return "a client can track \(Self.prefixMax) prefixes of at most \(Self.prefixMax) bytes"
    }
    for (place, prefix) in new.enumerated() {
      for (others, kind) in [(prefixes[...], "an existing"), (new[(place + 1)...], "another provided")] {
        guard let other = others.first(where: { $0.starts(with: prefix) || prefix.starts(with: $0) }) else {
          continue
        }
        let names = [prefix, other].map { String(decoding: $0, as: UTF8.self) }
        return "Prefix '\(names[0])' overlaps with \(kind) prefix '\(names[1])'. "
          + "Prefixes for a single client must not overlap."
      }
    }
    return nil
  }

  /// Runs CLIENT CACHING.
  mutating func mark(_ word: String) -> Reply {
    guard isOn else {
      return .error(
        "ERR CLIENT CACHING can be called only when the client is in tracking mode with OPTIN or OPTOUT mode enabled"
      )
    }
    guard word == "yes" || word == "no" else { return .error("ERR syntax error") }
    let needed: Mode = word == "yes" ? .optIn : .optOut
    guard mode == needed else {
      return .error(
        "ERR CLIENT CACHING \(word.uppercased()) is only valid when tracking is enabled in \(needed.rawValue.uppercased()) mode."
      )
    }
    isMarked = true
    return .ok
  }

  /// Returns the reply to CLIENT TRACKINGINFO.
  func description(isRedirectBroken: Bool) -> Reply {
    let flags: [(String, Bool)] = [
      ("on", isOn), (mode.rawValue, mode != .on), ("caching-yes", isMarked && mode == .optIn),
      ("caching-no", isMarked && mode == .optOut), ("noloop", isNoLoop),
      ("broken_redirect", isRedirectBroken),
    ]
    return .map([
      .init(.bulk("flags"), .set(flags.filter(\.1).map { .bulk($0.0) })),
      .init(.bulk("redirect"), .integer(redirectNumber)),
      .init(.bulk("prefixes"), .array(prefixes.map { .bulk($0) })),
    ])
  }
}
