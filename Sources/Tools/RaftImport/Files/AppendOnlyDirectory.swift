import RaftCore
import RaftOperator
import RaftProcess
import RaftStore
import RaftSystem

/// An `appendonlydir`. Its manifest names a base, and the files with the later changes.
enum AppendOnlyDirectory {
  /// Returns the paths of the files in order; nil if the path is neither a directory nor a manifest.
  static func parts(at path: String) throws -> [String]? {
    guard let manifest = try manifest(in: path) ?? (path.hasSuffix(".manifest") ? path : nil) else {
      return nil
    }
    let file = try InputFile.open(manifest)
    let folder = manifest.lastIndex(of: "/").map { String(manifest[...$0]) } ?? "./"
    guard let text = TextFile.text(at: manifest, upTo: InputFile.chunkBytes) else {
      throw file.refusal("the manifest is not UTF-8 text")
    }
    var (bases, changes) = ([String](), [String]())
    for (index, line) in text.split(omittingEmptySubsequences: false, whereSeparator: \.isNewline)
      .enumerated()
    {
      // A line is `file NAME seq NUMBER type LETTER`. A name with blanks is in quotes.
      let words = line.split(whereSeparator: \.isWhitespace)
      guard words.first?.hasPrefix("#") == false else { continue }
      guard words[0] == "file", let end = words.lastIndex(of: "seq"), end > 1,
        let type = words[end...].drop(while: { $0 != "type" }).dropFirst().first,
        ["b", "i", "h"].contains(type)
      else { throw file.refusal("line \(index + 1) is not 'file NAME seq NUMBER type LETTER'") }
      let part = folder + ArgumentParsing.unquoted(words[1..<end].joined(separator: " "))
      if type == "b" { bases.append(part) } else if type == "i" { changes.append(part) }
    }
    let parts = bases + changes
    guard !parts.isEmpty, bases.count <= 1, Set(parts).count == parts.count else {
      throw file.refusal("the manifest lists no file, several base files, or one file twice")
    }
    return parts
  }

  /// Whether a path has the name that Redis gives to a file in such a directory.
  static func isPart(_ path: String) -> Bool {
    [".base.rdb", ".base.aof", ".incr.aof"].contains { path.hasSuffix($0) || path.hasSuffix($0 + ".gz") }
  }

  /// Returns nil if the path is no directory.
  private static func manifest(in path: String) throws(StoppedNodeDirectoryError) -> String? {
    guard path != "-", let all = try? VolumeDirectory.names(in: path) else { return nil }
    let names = all.filter { $0.hasSuffix(".manifest") && !$0.hasPrefix("temp-") && !$0.hasPrefix(".") }
    guard names.count == 1 else {
      throw .noVolume(
        names.isEmpty
          ? "the directory \(path) has no manifest; name an appendonlydir, or a file such as dump.rdb"
          : "the directory \(path) has several manifests; name one of them")
    }
    return "\(path)/\(names[0])"
  }
}
