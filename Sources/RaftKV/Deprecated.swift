// The declarations of version 0.2 that have changed since.

@_documentation(visibility: package)
extension RESPOptions {
  /// The maximum size of an argument in bytes. Setting it can only lower ``valueBytesMax``.
  @available(*, deprecated, message: "use `valueBytesMax`")
  public var wordBytesMax: Int {
    get { valueBytesMax }
    set { valueBytesMax = min(valueBytesMax, newValue) }
  }
}
