import RaftCore

/// The pages of a ``PagedValue`` that one command has used, with its changes to them.
final class LoadedPages {
  private struct Page {
    let number: Int
    let former: Bytes
    var content: Bytes

    var isChanged: Bool { !content.lend { content in former.lend(content.equals) } }
  }

  private static let zeros = Bytes(repeating: 0, count: PagedValue.pageBytes)

  let value: PagedValue
  private let prefix: Bytes
  private let storedCount: Int
  /// The source of the pages; nil once they are being saved, because a shared tree would be copied for each change.
  private var backend: NodeBackend?
  /// The pages in the order of their first use, and their places by number.
  private var pages: [Page] = []
  private var places: [Int: Int] = [:]
  private var chargedCount = 0

  init(of value: PagedValue, in namespace: Bytes, _ backend: NodeBackend) {
    (self.value, self.backend) = (value, backend)
    prefix = PagedValue.prefix(of: value.id, in: namespace)
    storedCount = PagedValue.pages(of: 0..<value.count).count
    // A usual filter has its counts in one page, and the bits of an element in eight more.
    if value.header.kind == .bloomFilter {
      pages.reserveCapacity(12)
      places.reserveCapacity(12)
    }
  }

  /// Returns the place of a page, and loads it if necessary.
  private func place(of number: Int) -> Int {
    if !pages.isEmpty, pages[pages.count - 1].number == number { return pages.count - 1 }
    if let place = places[number] { return place }
    var content = Self.zeros
    if number < storedCount {
      backend?.lend(PagedValue.stored(page: number, after: prefix)) { found, _ in
        content = found.part(upTo: PagedValue.pageBytes).array
        content.extend(to: PagedValue.pageBytes)
      }
    }
    places[number] = pages.count
    pages.append(Page(number: number, former: content, content: content))
    return pages.count - 1
  }

  subscript(offset: Int) -> UInt8 {
    get {
      let place = place(of: offset / PagedValue.pageBytes)
      return pages[place].content[offset % PagedValue.pageBytes]
    }
    set {
      let place = place(of: offset / PagedValue.pageBytes)
      pages[place].content[offset % PagedValue.pageBytes] = newValue
    }
  }

  func write(_ patch: ArraySlice<UInt8>, at offset: Int) {
    var rest = patch
    for number in PagedValue.pages(of: offset..<offset + patch.count) {
      let (place, start) = (place(of: number), max(offset - number * PagedValue.pageBytes, 0))
      let part = rest.prefix(PagedValue.pageBytes - start)
      pages[place].content.replaceSubrange(start..<start + part.count, with: part)
      rest = rest.dropFirst(part.count)
    }
  }

  var isChanged: Bool { pages.contains { $0.isChanged } }

  /// Charges for the pages that were loaded since the last call.
  func charge(_ store: inout Keyspace) throws(CommandError) {
    let count = pages.count - chargedCount
    chargedCount = pages.count
    try store.meter.charge(count * (WorkMeter.lookupUnits + prefix.count + PagedValue.pageBytes))
    try store.meter.gather(count * PagedValue.pageBytes)
  }

  /// Stores the changed pages, and adds those that a value of `count` bytes lacks.
  func save(count: Int, _ store: inout Keyspace) throws(CommandError) {
    backend = nil
    try charge(&store)
    for page in pages where page.number < storedCount && page.isChanged {
      if value.header.kind == .string {
        store.formerPages.add(page.former, ofPage: page.number, of: value.id, at: store.moment)
      }
      try store.setMember(PagedValue.stored(page: page.number, after: prefix), to: page.content)
    }
    for number in storedCount..<PagedValue.pages(of: 0..<count).count {
      let content = places[number].map { pages[$0].content } ?? Self.zeros
      try store.addMember(PagedValue.stored(page: number, after: prefix), content)
    }
  }
}
