import RaftCore

// The declarations of version 0.2 that have changed since.

@_documentation(visibility: package)
extension MachineState {
  /// Sets the value of `key`, and returns the previous one.
  @available(*, deprecated, message: "use `exchange(_:for:returning:)`")
  public func exchange(_ value: Bytes, for key: Bytes) -> Bytes? {
    exchange(value, for: key, returning: 0..<Int.max)?.bytes
  }
}

@_documentation(visibility: package)
extension MemoryBackend {
  /// Sets the value of `key`, and returns the previous one.
  @available(*, deprecated, message: "use `exchange(_:for:returning:)`")
  public mutating func exchange(_ value: Bytes, for key: Bytes) -> Bytes? {
    exchange(value, for: key, returning: 0..<Int.max)?.bytes
  }
}
