import RaftProcess
import RaftSystem

/// A zone of the system's time zone database, such as `Europe/Berlin`.
struct NamedTimeZone {
  private let path: String

  /// Finds a zone by its name in lower case. The C library would silently take an unknown one for UTC.
  init(_ name: String) throws(UsageError) {
    let root = Environment.text(of: "TZDIR") ?? "/usr/share/zoneinfo"
    var path = root
    for part in name.split(separator: "/") {
      path += "/" + (FileSystemCalls.names(in: path)?.first { $0.lowercased() == part } ?? String(part))
    }
    guard FileSystemCalls.contents(of: path, upTo: 4) == Array("TZif".utf8) else {
      throw UsageError(
        "that time zone is not in \(root); check its name, install tzdata, or write an offset such as +01:00")
    }
    self.path = path
  }

  /// Runs `body` while this is the zone of the whole process. The C library has no other way to convert times.
  func asLocalZone<Value>(_ body: () throws(UsageError) -> Value) throws(UsageError) -> Value {
    let former = Environment.value(of: "TZ")
    setenv("TZ", ":" + path, 1)
    tzset()
    defer {
      if let former { setenv("TZ", former, 1) } else { unsetenv("TZ") }
      tzset()
    }
    return try body()
  }
}
