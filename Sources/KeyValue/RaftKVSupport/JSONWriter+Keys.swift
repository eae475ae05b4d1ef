import RaftCore
import RaftJSON
import RaftText

extension JSONWriter {
  /// Writes the field with a key. If the key isn't valid UTF-8, writes its bytes in base64 under another name.
  package mutating func write(key: Bytes) { field("key", or: "key_base64", bytes: key) }

  /// Writes bytes as text, or under the other name as Base64 if they aren't UTF-8.
  package mutating func field(_ name: StaticString, or other: StaticString, bytes: Bytes) {
    guard let text = String(validating: bytes, as: UTF8.self) else {
      return field(other, plain: bytes.base64)
    }
    field(name, text)
  }
}
