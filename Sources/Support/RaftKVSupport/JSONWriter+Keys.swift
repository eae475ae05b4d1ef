import RaftCore
import RaftJSON
import RaftText

extension JSONWriter {
  /// Writes the field with a key. If the key isn't valid UTF-8, writes its bytes in base64 under another name.
  package mutating func write(key: Bytes) {
    guard let text = String(validating: key, as: UTF8.self) else {
      return field("key_base64", plain: key.base64)
    }
    field("key", text)
  }
}
