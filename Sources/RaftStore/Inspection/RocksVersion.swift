import RaftCore

/// A version of RocksDB, which a source build takes from the system.
package struct RocksVersion: Equatable {
  private let numbers: [Int]

  /// Reads the version from the text of an `OPTIONS` file. The library's C interface has no function for it.
  init?(inOptions text: String) {
    let lines = text.split(separator: "\n").map { $0.split { $0 == "=" || $0 == " " } }
    guard let line = lines.first(where: { $0.count == 2 && $0[0] == "rocksdb_version" }) else { return nil }
    numbers = line[1].split(separator: ".").compactMap { Int($0) }
    guard numbers.count == 3 else { return nil }
  }

  /// Finds the version that has last opened the state in a data directory.
  package init?(inVolume path: String) {
    func latest(_ prefix: String, in folder: String) -> String? {
      let names = (try? VolumeDirectory.names(in: folder)) ?? []
      return names.filter { $0.hasPrefix(prefix) && Int($0.dropFirst(prefix.count)) != nil }
        .max { ($0.count, $0) < ($1.count, $1) }
    }
    guard let state = latest("data-", in: path), let name = latest("OPTIONS-", in: "\(path)/\(state)"),
      let start = try? ReadOnlyOpenFile(name, in: "\(path)/\(state)").read(from: 0, 1_024)
    else { return nil }
    self.init(inOptions: String(decoding: start, as: UTF8.self))
  }

  /// The warning for a version with a bug that affects a node; nil if none is known.
  package var warning: String? {
    let name = "RocksDB " + numbers.map { String($0) }.joined(separator: ".")
    switch (numbers[0], numbers[1], numbers[2]) {
    case (8, 3, 3...): return nil
    case (8, 1...4, _), (8, 5, 0):
      return "\(name) may lose data after a disk read error (RocksDB #11782); upgrade it to 8.11 or later"
    case (8, 10, 0):
      return "\(name) can return wrong keys in a scan (RocksDB #12229); upgrade it to 8.11 or later"
    default: return nil
    }
  }
}
