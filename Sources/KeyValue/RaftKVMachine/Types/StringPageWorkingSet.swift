import RaftCore

import struct RaftSystem.ByteArrayBuilder

/// The pages of a ``PagedValueHead`` that one command has used, with its changes to them.
///
/// They share one array. With one for each page, BF.ADD would spend most of its time on allocations.
final class StringPageWorkingSet {
  private struct Page {
    let number: Int
    var isWritten = false
  }

  private static let zeros = Bytes(repeating: 0, count: PagedValueHead.pageBytes)
  /// The number of first pages that are found without ``laterPlaces``.
  private static var searchedMax: Int { 32 }

  let value: PagedValueHead
  private let prefix: Bytes
  private let storedCount: Int
  /// The source of the pages; nil once they are being saved, because a shared tree would be copied for each change.
  private var backend: NodeBackend?
  /// The pages in the order of their first use, and their bytes in that order.
  private var pages: [Page] = []
  private var contents: Bytes = []
  /// The bytes as they were loaded. A filter needs none, because no watch shows its bits, and no command clears one.
  private var former: Bytes = []
  private var laterPlaces: [Int: Int] = [:]
  private var chargedCount = 0

  init(of value: PagedValueHead, in namespace: Bytes, _ backend: NodeBackend) {
    (self.value, self.backend) = (value, backend)
    prefix = PagedValueHead.prefix(of: value.id, in: namespace)
    storedCount = PagedValueHead.pages(of: 0..<value.count).count
    // A usual filter has its counts in one page, and the bits of an element in eight more.
    let expected = value.header.kind == .string ? 1 : 12
    contents.reserveCapacity(expected * PagedValueHead.pageBytes)
    pages.reserveCapacity(expected)
  }

  private var isString: Bool { value.header.kind == .string }

  private func knownPlace(of number: Int) -> Int? {
    for place in 0..<min(pages.count, Self.searchedMax) where pages[place].number == number { return place }
    return pages.count > Self.searchedMax ? laterPlaces[number] : nil
  }

  /// Returns the place of a page, and loads it if necessary.
  private func place(of number: Int) -> Int { knownPlace(of: number) ?? load(number) }

  private func load(_ number: Int) -> Int {
    let (place, size) = (pages.count, PagedValueHead.pageBytes)
    if number < storedCount {
      PagedValueHead.stored(page: number, after: prefix).lend { key in
        backend?.seek(key) { found, _ in contents += found.part(upTo: size).elements }
      }
    }
    // Unlike `extend(to:)`, this leaves spare capacity. Otherwise, each page would copy all earlier ones.
    contents += repeatElement(0, count: (place + 1) * size - contents.count)
    if isString { former += contents.page(at: place) }
    if place >= Self.searchedMax { laterPlaces[number] = place }
    pages.append(Page(number: number))
    return place
  }

  subscript(offset: Int) -> UInt8 {
    get {
      let place = place(of: offset / PagedValueHead.pageBytes)
      return contents[place * PagedValueHead.pageBytes + offset % PagedValueHead.pageBytes]
    }
    set {
      let place = place(of: offset / PagedValueHead.pageBytes)
      let position = place * PagedValueHead.pageBytes + offset % PagedValueHead.pageBytes
      if contents[position] != newValue { (contents[position], pages[place].isWritten) = (newValue, true) }
    }
  }

  func write(_ patch: ArraySlice<UInt8>, at offset: Int) {
    var rest = patch
    for number in PagedValueHead.pages(of: offset..<offset + patch.count) {
      let (place, start) = (place(of: number), max(offset - number * PagedValueHead.pageBytes, 0))
      let part = rest.prefix(PagedValueHead.pageBytes - start)
      _ = contents.overwrite(from: place * PagedValueHead.pageBytes + start) { $0.append(string: part) }
      pages[place].isWritten = true
      rest = rest.dropFirst(part.count)
    }
  }

  var isChanged: Bool { pages.indices.contains { isChanged(at: $0) } }

  private func isChanged(at place: Int) -> Bool {
    guard pages[place].isWritten, isString else { return pages[place].isWritten }
    return !contents.page(at: place).lend { former.page(at: place).lend($0.equals) }
  }

  /// Charges for the pages that were loaded since the last call.
  func charge(_ store: inout Keyspace) throws(CommandError) {
    let count = pages.count - chargedCount
    chargedCount = pages.count
    try store.meter.charge(count * (WorkMeter.lookupUnits + prefix.count + PagedValueHead.pageBytes))
    try store.meter.gather(count * PagedValueHead.pageBytes)
  }

  /// Stores the changed pages, and adds those that a value of `count` bytes lacks.
  func save(count: Int, _ store: inout Keyspace) throws(CommandError) {
    backend = nil
    try charge(&store)
    for (place, page) in pages.enumerated() where page.number < storedCount && isChanged(at: place) {
      if isString {
        let content = former.page(at: place).array[...]
        store.formerPages.add(content, ofPage: page.number, of: value.id, at: store.moment)
      }
      try store.setMember(
        PagedValueHead.stored(page: page.number, after: prefix), to: contents.page(at: place))
    }
    for number in storedCount..<PagedValueHead.pages(of: 0..<count).count {
      let content = knownPlace(of: number).map { contents.page(at: $0) } ?? Self.zeros[...]
      try store.addMember(PagedValueHead.stored(page: number, after: prefix), content)
    }
  }
}

extension Bytes {
  fileprivate func page(at place: Int) -> ArraySlice<UInt8> {
    self[place * PagedValueHead.pageBytes..<(place + 1) * PagedValueHead.pageBytes]
  }
}
