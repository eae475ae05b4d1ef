import RaftCore
import RaftJSON

extension StoredValue {
  /// Whether every command can read these stored bytes as a value.
  static func isReadable(_ bytes: Bytes) -> Bool {
    guard let header = Header(bytes) else { return false }
    if header.isPaged {
      return bytes.count == header.length + PagedValueHead.headBytes && PagedValueHead(record: bytes) != nil
    }
    switch header.kind {
    case .string: return true
    case .json: return JSONParser.accepts(Bytes(bytes[header.length...]))
    case .bloomFilter: return BloomFilter(bytes, from: header.length, mayBeOverfull: true) != nil
    case .hash, .set, .sortedSet, .list, .stream:
      return StoredCollection.isReadable(bytes, from: header.length, header.kind)
    }
  }
}
