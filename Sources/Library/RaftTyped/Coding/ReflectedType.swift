/// The stored properties of a struct, or the cases of an enum, from the metadata that the compiler emits for `Mirror`.
///
/// `Mirror` itself needs a value, and shows neither the other cases nor what an empty optional or array could hold. The
/// offsets here are part of Swift's stable ABI.
struct ReflectedType {
  private enum Kind: Int {
    case structure = 0x200
    case enumeration = 0x201
    case tuple = 0x301
  }

  let isEnum: Bool
  /// The names of the properties or cases.
  let names: [String]
  private let metadata: UnsafeRawPointer
  private let descriptor: UnsafeRawPointer
  /// The record of each name: its flags, its type and its name, in four bytes each.
  private let records: [UnsafeRawPointer]

  /// Returns nil for any other kind of type, or if the program was compiled without this metadata.
  init?(_ type: Any.Type) {
    guard let (metadata, kind) = Self.metadata(of: type), kind != .tuple else { return nil }
    let descriptor = metadata.word(1, as: UnsafeRawPointer.self)
    guard let fields = (descriptor + 16).relativeTarget else { return nil }
    let count = Int(fields.load(fromByteOffset: 12, as: UInt32.self))
    let recordBytes = Int(fields.load(fromByteOffset: 10, as: UInt16.self))
    records = (0..<count).map { fields + 16 + $0 * recordBytes }
    names = records.compactMap { ($0 + 8).relativeTarget?.text }
    guard names.count == count else { return nil }
    (isEnum, self.metadata, self.descriptor) = (kind == .enumeration, metadata, descriptor)
  }

  /// Returns the type of a property, or of the associated values of a case: `Void` if it has none. Returns nil for an
  /// unknown name.
  func type(of name: String) -> Any.Type? {
    guard let position = names.firstIndex(of: name) else { return nil }
    guard let mangled = (records[position] + 4).relativeTarget?.assumingMemoryBound(to: UInt8.self) else {
      return Void.self
    }
    var length = 0
    // A control byte is followed by a reference, which may contain zeros.
    while mangled[length] != 0 {
      length += 1 + (mangled[length] < 0x18 ? 4 : mangled[length] < 0x20 ? MemoryLayout<Int>.size : 0)
    }
    return _getTypeByMangledNameInContext(
      mangled, UInt(length), genericContext: descriptor,
      genericArguments: metadata + 2 * MemoryLayout<Int>.size)
  }

  /// The stored properties of a struct, with their places in its memory; nil for an enum, or if a type is unknown.
  var properties: [(name: String, type: Any.Type, offset: Int)]? {
    guard !isEnum else { return nil }
    let offsets =
      metadata + Int(descriptor.load(fromByteOffset: 24, as: UInt32.self)) * MemoryLayout<Int>.size
    let found = names.enumerated().compactMap { position, name in
      type(of: name).map { (name, $0, Int(offsets.load(fromByteOffset: 4 * position, as: UInt32.self))) }
    }
    return found.count == names.count ? found : nil
  }

  /// Returns the labels and types of a tuple; nil for any other type. An element without a label has an empty one.
  static func elements(ofTuple type: Any.Type) -> [(label: String, type: Any.Type)]? {
    guard let (metadata, kind) = metadata(of: type), kind == .tuple else { return nil }
    let labels = (metadata.word(2, as: UnsafeRawPointer?.self)?.text ?? "")
      .split(separator: " ", omittingEmptySubsequences: false)
    return (0..<metadata.word(1, as: Int.self)).map { position in
      (String(labels.dropFirst(position).first ?? ""), metadata.word(3 + 2 * position, as: Any.Type.self))
    }
  }

  /// Returns each case of an enum with its name. Returns nil for any other type, and for an enum that has associated
  /// values, more than 255 cases, or the layout of C.
  static func cases<Value>(of type: Value.Type) -> [(name: String, value: Value)]? {
    guard let reflected = Self(type), reflected.isEnum else { return nil }
    guard !reflected.names.isEmpty else { return [] }
    // Only in this layout is each case exactly its position, as one byte. Any other byte would be an invalid value.
    let payloadCount = reflected.descriptor.load(fromByteOffset: 20, as: UInt32.self) & 0xFF_FFFF
    guard payloadCount == 0, MemoryLayout<Value?>.size == 1, reflected.names.count <= UInt8.max else {
      return nil
    }
    return reflected.names.enumerated().map { position, name in
      (name, withUnsafeBytes(of: UInt8(position)) { $0.load(as: Value.self) })
    }
  }

  /// Returns the descriptor of a struct, an enum or a class; nil for any other type.
  static func descriptor(of type: Any.Type) -> UnsafeRawPointer? {
    if let (metadata, kind) = metadata(of: type) {
      return kind == .tuple ? nil : metadata.word(1, as: UnsafeRawPointer.self)
    }
    guard let metadata = UnsafeRawPointer(bitPattern: UInt(bitPattern: ObjectIdentifier(type))) else {
      return nil
    }
    // With Objective-C, a class begins with a pointer in place of its kind, and has three more words.
    #if canImport(Darwin)
    return metadata.word(0, as: UInt.self) > 0x7FF ? metadata.word(8, as: UnsafeRawPointer?.self) : nil
    #else
    return metadata.word(0, as: UInt.self) == 0 ? metadata.word(5, as: UnsafeRawPointer?.self) : nil
    #endif
  }

  private static func metadata(of type: Any.Type) -> (UnsafeRawPointer, Kind)? {
    guard let metadata = UnsafeRawPointer(bitPattern: UInt(bitPattern: ObjectIdentifier(type))) else {
      return nil
    }
    return Kind(rawValue: metadata.word(0, as: Int.self)).map { (metadata, $0) }
  }
}

extension UnsafeRawPointer {
  func word<Value>(_ position: Int, as type: Value.Type) -> Value {
    load(fromByteOffset: position * MemoryLayout<Int>.size, as: type)
  }

  /// The target of the 32-bit offset at this address; nil if the offset is 0.
  var relativeTarget: UnsafeRawPointer? {
    let offset = Int(load(as: Int32.self))
    return offset == 0 ? nil : self + offset
  }

  var text: String { String(cString: assumingMemoryBound(to: CChar.self)) }
}
