import RaftCore
import RaftSystem

/// A number that differs between two builds of a state machine. It may also differ between two copies of one build.
enum BuildIdentity {
  /// The path, size, time and inode of each file from which this process runs code, because `apply` may be in a shared library.
  /// A system that doesn't list those files gets a random text, so that each process counts as another build.
  static let ofProcess: String = {
    let mappings = SystemFile.text(of: "/proc/self/maps", upTo: 16 << 20)?.utf8.split(separator: 0x0A) ?? []
    let files = mappings.compactMap { line -> String? in
      let columns = line.split(separator: 0x20, maxSplits: 2)
      guard columns.count == 3, columns[1].contains(UInt8(ascii: "x")),
        let start = line.firstIndex(of: UInt8(ascii: "/"))
      else { return nil }
      let path = String(decoding: line[start...], as: UTF8.self)
      var facts = stat()
      guard stat(path, &facts) == 0 else { return String(decoding: line, as: UTF8.self) }
      return "\(path) \(facts.st_size) \(SystemDisk.changedAt(facts)) \(facts.st_ino)"
    }
    return files.isEmpty ? "\(UInt64.random(in: 0 ... .max))" : files.sorted().joined(separator: "\n")
  }()

  /// Returns the identity of a state machine in a program. One program may have an old and a new type, as tests do.
  static func of(_ machine: Any.Type, in program: String) -> UInt32 {
    // The name of a private type contains an address, which differs in each process.
    let name = String(reflecting: machine).split(separator: ".").filter { !$0.contains("$") }
    return FastChecksum.crc32c(Bytes((name.joined(separator: ".") + program).utf8))
  }
}
