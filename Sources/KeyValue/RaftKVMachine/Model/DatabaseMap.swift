import RaftCore

/// The databases that a user can name, as in SELECT, MOVE and COPY. An owner has only database 0, which is its namespace.
package struct DatabaseMap {
  private let count: Int
  private let ownedNamespace: Bytes?

  /// - Parameter count: The number of the cluster's numbered databases.
  package init(count: Int, ownedNamespace: Bytes?) {
    (self.count, self.ownedNamespace) = (count, ownedNamespace)
  }

  /// Returns the namespace of a numbered database.
  ///
  /// An owner's other numbers aren't further names of its namespace. Otherwise, an application with a cache in database 0 and a
  /// queue in database 2 would flush its queue together with its cache.
  package func namespace(of number: Int) throws(CommandError) -> Bytes {
    guard let name = NumberedDatabases.namespace(of: number, among: ownedNamespace == nil ? count : 1) else {
      throw outOfRange
    }
    return ownedNamespace ?? name
  }

  /// Returns the namespace of a database that is given as a number or a name.
  package func namespace(named word: Bytes) throws(CommandError) -> Bytes {
    if let number = NumberText.integer(word) { return try namespace(of: Int(number)) }
    guard let name = NumberedDatabases.namespace(named: word) else { throw outOfRange }
    guard let ownedNamespace else { return name }
    guard name == ownedNamespace || name == NumberedDatabases.first else { throw outOfRange }
    return ownedNamespace
  }

  private var outOfRange: CommandError {
    CommandError(
      "ERR DB index is out of range" + (ownedNamespace == nil ? "" : ": an owner has only database 0"))
  }
}
