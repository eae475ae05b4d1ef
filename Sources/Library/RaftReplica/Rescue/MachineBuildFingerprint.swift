import RaftChecksum
import RaftCore
import RaftSystem

/// A number that differs between two builds of a state machine.
enum MachineBuildFingerprint {
  /// The checksums of the executable, and of the program's own shared libraries, because `apply` may be in one. A system that
  /// doesn't list those files gets a random text, so that each process counts as another build.
  ///
  /// Only contents count, and no library of the system. Otherwise, a reinstalled build or an update of libc would count as
  /// another build, and no build could start a replica whose outcomes contain a host name.
  static let ofProcess: String = {
    guard let executable = checksum(of: "/proc/self/exe") else { return "\(UInt64.random(in: 0 ... .max))" }
    let mappings = FileSystemCalls.text(of: "/proc/self/maps", upTo: 16 << 20)?.split(separator: "\n") ?? []
    let libraries = mappings.compactMap { line -> UInt32? in
      let columns = line.split(separator: " ", maxSplits: 2)
      guard columns.count == 3, columns[1].contains("x"), let start = line.firstIndex(of: "/") else {
        return nil
      }
      let path = String(line[start...])
      return isOwnLibrary(path) ? checksum(of: path) : nil
    }
    return "\(executable) \(libraries.sorted())"
  }()

  /// The same, but equal for all builds on a system that doesn't list those files. Otherwise, each restart after a trap would count
  /// as a fix, and run the command again.
  static var ofProcessIfKnown: String { access("/proc/self/exe", R_OK) == 0 ? ofProcess : "" }

  /// Returns whether a mapped file is a library of the program. A package has those in a directory of its own, such as `/usr/lib/shop`.
  static func isOwnLibrary(_ path: String) -> Bool {
    let directory = path.split(separator: "/").dropLast().drop { $0 == "usr" }
    let isOfSystem =
      ["lib", "lib64"].contains(directory.first ?? "")
      && directory.dropFirst().first?.contains("-linux-") != false
    return path.contains(".so") && !isOfSystem && !path.contains("/lib/swift/")
  }

  /// Returns the checksum of a file; nil if it can't be read.
  static func checksum(of path: String) -> UInt32? {
    let descriptor = open(path, O_RDONLY | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    defer { close(descriptor) }
    var checksum: UInt32 = 0
    while let chunk = FileSystemCalls.read(256 << 10, from: descriptor) {
      if chunk.isEmpty { return checksum }
      checksum = FastChecksum.crc32c(chunk, in: chunk.indices, seed: checksum)
    }
    return nil
  }

  /// Returns the identity of a state machine in a program. One program may have an old and a new type, as tests do.
  static func of(_ machine: Any.Type, in program: String) -> UInt32 {
    // The name of a private type contains an address, which differs in each process.
    let name = String(reflecting: machine).split(separator: ".").filter { !$0.contains("$") }
    return FastChecksum.crc32c(Bytes((name.joined(separator: ".") + program).utf8))
  }
}
