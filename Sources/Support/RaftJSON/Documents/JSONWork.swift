import RaftCore

/// The reason why a path or an edit has no result.
package enum JSONFailure: Error, Hashable, Sendable {
  /// It exceeds a limit of its ``JSONWork``.
  case tooMuchWork, tooMuchMemory, tooLong
  /// A document has, or would get, more levels than ``JSONText/depthMax``.
  case tooDeep
  /// A text or a path is malformed, for this reason.
  case invalid(String)
}

/// The budget for reading and editing documents. What it counts depends only on the texts and the paths.
///
/// Commands in the log fail by these charges, so another charge needs a new feature level.
package struct JSONWork: Sendable {
  /// The units for finding the values in one byte of text. One unit is about the time to copy a byte.
  static var scanUnits: Int { 6 }
  /// The units for parsing or rewriting one byte.
  static var parseUnits: Int { 24 }
  /// The units for a step that allocates memory, or looks up a name.
  package static var stepUnits: Int { 256 }

  /// The memory after which the work draws again.
  private static var drawBytes: Int { 1 << 20 }

  /// Gets all memory that is about to be in use, and the latest part of it. It may wait for room, or throw if there is none.
  package typealias Draw = @Sendable (_ bytes: Int, _ latestBytes: Int) throws -> Void

  package private(set) var units = 0
  /// The memory of the results so far.
  package internal(set) var heldBytes = 0
  private let unitsMax: Int
  private let heldBytesMax: Int
  private let textBytesMax: Int
  private let draw: Draw?
  private let otherBytes: Int
  /// The ``heldBytes`` at the last draw.
  private var drawnBytes = 0

  /// - Parameters:
  ///   - textBytesMax: The size of the longest text to write.
  ///   - otherBytes: The memory that the caller holds already.
  ///   - draw: The source of the memory.
  package init(
    unitsMax: Int = .max, heldBytesMax: Int = .max, textBytesMax: Int = .max, otherBytes: Int = 0,
    draw: Draw? = nil
  ) {
    (self.unitsMax, self.heldBytesMax) = (unitsMax, heldBytesMax)
    (self.textBytesMax, self.otherBytes, self.draw) = (min(textBytesMax, JSONText.bytesMax), otherBytes, draw)
  }

  /// Charges work before it's done.
  package mutating func charge(_ count: Int) throws {
    guard count <= unitsMax - units else { throw JSONFailure.tooMuchWork }
    units += count
  }

  /// Charges for memory before it's filled.
  package mutating func hold(_ bytes: Int) throws {
    try charge(bytes)
    guard bytes <= heldBytesMax - heldBytes else { throw JSONFailure.tooMuchMemory }
    heldBytes += bytes
    guard heldBytes - drawnBytes >= Self.drawBytes else { return }
    drawnBytes = heldBytes
    try draw?(otherBytes + heldBytes, bytes)
  }

  /// Runs work whose memory is free again afterwards.
  package mutating func borrowing<Value>(_ body: (inout JSONWork) throws -> Value) rethrows -> Value {
    let former = heldBytes
    defer { heldBytes = former }
    return try body(&self)
  }

  /// Throws if a text of this size is too long.
  func checkLength(_ bytes: Int) throws { if bytes > textBytesMax { throw JSONFailure.tooLong } }

  /// Appends to a text, if the limits allow it.
  package mutating func append(_ part: ArraySlice<UInt8>, to text: inout Bytes) throws {
    try checkLength(text.count + part.count)
    try charge(32)
    try hold(part.count)
    part.withUnsafeBufferPointer { text.append(contentsOf: $0) }
  }
}
