/// A virtual file of the system, which has no length until it is read.
package enum VirtualFile {
  /// Returns the text of a short file; empty if it can't be read.
  package static func text(_ path: String) -> String {
    guard let file = fopen(path, "re") else { return "" }
    defer { fclose(file) }
    var bytes = [UInt8](repeating: 0, count: 16 << 10)
    let count = fread(&bytes, 1, bytes.count, file)
    return String(decoding: bytes[..<count], as: UTF8.self)
  }
}
