/// The environment of the process.
package enum SystemEnvironment {
  /// All variables, each as `NAME=VALUE`.
  package static var entries: [String] {
    #if canImport(Darwin)
    guard let list = _NSGetEnviron().pointee else { return [] }
    #else
    let list = environ
    #endif
    return (0...).prefix { list[$0] != nil }.compactMap { list[$0].map { String(cString: $0) } }
  }
}
