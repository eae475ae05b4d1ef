import RaftCore

/// The numbered databases of Redis. Each one is a namespace.
///
/// Each function takes the number of databases, which is ``ClusterSetting/databases`` wherever a client names one.
package enum NumberedDatabases {
  /// The number of databases that every cluster has, and the most that one can have.
  package static let count = 16
  package static let countMax = 1_024

  /// The name of database 0, `default`. As a literal, it's never freed, so its many copies count no references.
  package static let first: Bytes = [0x64, 0x65, 0x66, 0x61, 0x75, 0x6C, 0x74]

  /// Returns the namespace of a numbered database, or nil if the number is invalid.
  package static func namespace(of number: Int, among count: Int = count) -> Bytes? {
    guard (0..<count).contains(number) else { return nil }
    return number == 0 ? first : Bytes(String(number).utf8)
  }

  /// Returns the namespace of a database, given as a number or a name, or nil if there is none.
  package static func namespace(named word: Bytes, among count: Int = count) -> Bytes? {
    guard !word.isEmpty, word.count <= 1_024 else { return nil }
    guard let number = NumberText.integer(word) else { return word }
    return namespace(of: Int(number), among: count)
  }

  /// Returns the number of one of the first ``count`` databases, or nil for any other namespace.
  package static func number(of namespace: Bytes) -> Int? {
    guard namespace.count <= 2 else { return namespace == first ? 0 : nil }
    return NumberText.integer(namespace).flatMap { $0 > 0 && $0 < count ? Int($0) : nil }
  }

  /// Returns the database number of a namespace, or nil if it has none.
  package static func number(of namespace: Bytes, among count: Int) -> Int? {
    guard namespace.count <= 4 else { return namespace == first ? 0 : nil }
    return NumberText.integer(namespace).flatMap { $0 > 0 && $0 < count ? Int($0) : nil }
  }
}
