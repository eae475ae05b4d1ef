/// The environment of the process.
package enum EnvironmentVariables {
  /// All variables, each as `NAME=VALUE`.
  package static var entries: [String] { bytes.map { String(decoding: $0, as: UTF8.self) } }

  static var bytes: [[UInt8]] {
    #if canImport(Darwin)
    guard let list = _NSGetEnviron().pointee else { return [] }
    #else
    let list = environ
    #endif
    return ChildProcessCalls.texts(in: list)
  }
}
