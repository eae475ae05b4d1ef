/// Finds the enum of coding keys that a type declares, or that the compiler has synthesized for it.
///
/// That enum is usually private, and a type's metadata doesn't list its nested types. But the descriptor of each enum names its
/// parent, and each executable or library lists its descriptors. Their offsets are part of Swift's stable ABI.
enum NestedCodingKeys {
  private enum ContextKind: UInt32 {
    /// A function, or the scope of a private declaration.
    case anonymous = 2
    case enumeration = 18
  }

  /// The addresses of the descriptors of all enums, by that of their parent. Only accessed by key, never iterated.
  private static let enums: [UInt: [UInt]] = {
    var enums: [UInt: [UInt]] = [:]
    for section in typeSections() {
      guard let start = section.baseAddress else { continue }
      for offset in stride(from: 0, to: section.count, by: 4) {
        guard let descriptor = context(at: start + offset), kind(of: descriptor) == .enumeration else {
          continue
        }
        var parent = context(at: descriptor + 4)
        while let scope = parent, kind(of: scope) == .anonymous { parent = context(at: scope + 4) }
        enums[UInt(bitPattern: parent), default: []].append(UInt(bitPattern: descriptor))
      }
    }
    return enums
  }()

  /// Returns the enums of coding keys inside a type, without those that the compiler adds for the values of each case.
  static func of(_ type: Any.Type) -> [any CodingKey.Type] {
    guard let owner = ReflectedType.descriptor(of: type) else { return [] }
    return enums[UInt(bitPattern: owner), default: []].compactMap { address in
      guard let nested = UnsafeRawPointer(bitPattern: address), let name = (nested + 8).relativeTarget?.text
      else { return nil }
      if kind(of: owner) == .enumeration, name.hasSuffix("CodingKeys"), name != "CodingKeys" { return nil }
      return instance(of: nested, in: type, describedBy: owner) as? any CodingKey.Type
    }
  }

  /// Returns a nested enum with the generic arguments of its owner; nil if it needs others.
  private static func instance(
    of nested: UnsafeRawPointer, in type: Any.Type, describedBy owner: UnsafeRawPointer
  )
    -> Any.Type?
  {
    typealias Accessor = @convention(c) (_ request: Int, UInt, UInt, UInt) -> UInt
    let count = argumentCount(of: nested)
    guard count == 0 || !(type is AnyClass) && count == argumentCount(of: owner),
      let metadata = UnsafeRawPointer(bitPattern: UInt(bitPattern: ObjectIdentifier(type))),
      let function = (nested + 12).relativeTarget
    else { return nil }
    // An accessor takes up to three arguments themselves, and otherwise their address.
    var arguments: [UInt] = [UInt(bitPattern: metadata + 2 * MemoryLayout<Int>.size), 0, 0]
    if count <= 3 { arguments = (0..<3).map { $0 < count ? metadata.word(2 + $0, as: UInt.self) : 0 } }
    let accessor = withUnsafeBytes(of: function) { $0.load(as: Accessor.self) }
    return withUnsafeBytes(of: accessor(0, arguments[0], arguments[1], arguments[2])) {
      $0.load(as: Any.Type.self)
    }
  }

  /// Returns the number of types and conformances that make an instance of a struct or an enum.
  private static func argumentCount(of descriptor: UnsafeRawPointer) -> Int {
    let isGeneric = descriptor.load(as: UInt32.self) & 0x80 != 0
    return isGeneric ? Int(descriptor.load(fromByteOffset: 40, as: UInt16.self)) : 0
  }

  private static func kind(of descriptor: UnsafeRawPointer) -> ContextKind? {
    ContextKind(rawValue: descriptor.load(as: UInt32.self) & 0x1F)
  }

  /// Follows a 32-bit offset to a descriptor. If its lowest bit is set, it leads to a pointer.
  private static func context(at reference: UnsafeRawPointer) -> UnsafeRawPointer? {
    let offset = Int(reference.load(as: Int32.self))
    guard offset != 0 else { return nil }
    let target = reference + (offset & ~3)
    return offset & 1 == 0 ? target : target.load(as: UnsafeRawPointer?.self)
  }

  /// Returns the list of types of the executable, and that of each library.
  private static func typeSections() -> [UnsafeRawBufferPointer] {
    #if canImport(Darwin)
    return (0..<dyldImageCount()).compactMap(dyldImageHeader).map { header in
      var count = 0
      let start = "__TEXT".withCString { segment in
        "__swift5_types".withCString { machOSectionData(header, segment, $0, &count) }
      }
      return UnsafeRawBufferPointer(start: start, count: start == nil ? 0 : count)
    }
    #else
    var sections: [UnsafeRawBufferPointer] = []
    withUnsafeMutablePointer(to: &sections) { list in
      enumerateSwiftImages(
        { image, list in
          // This is `swift5_type_metadata` in the toolchain's MetadataSections.h.
          let section = UnsafeRawBufferPointer(
            start: image.word(8, as: UnsafeRawPointer?.self), count: image.word(9, as: Int.self))
          list.assumingMemoryBound(to: [UnsafeRawBufferPointer].self).pointee.append(section)
          return true
        }, UnsafeMutableRawPointer(list))
    }
    return sections
    #endif
  }
}

#if canImport(Darwin)
@_silgen_name("_dyld_image_count")
func dyldImageCount() -> UInt32

@_silgen_name("_dyld_get_image_header")
func dyldImageHeader(_ index: UInt32) -> UnsafeRawPointer?

@_silgen_name("getsectiondata")
func machOSectionData(
  _ header: UnsafeRawPointer, _ segment: UnsafePointer<CChar>, _ section: UnsafePointer<CChar>,
  _ count: UnsafeMutablePointer<Int>
) -> UnsafeRawPointer?
#else
@_silgen_name("swift_enumerateAllMetadataSections")
func enumerateSwiftImages(
  _ visit: @convention(c) (UnsafeRawPointer, UnsafeMutableRawPointer) -> Bool,
  _ context: UnsafeMutableRawPointer
)
#endif
