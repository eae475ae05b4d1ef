/// The keys of a store that begin with a prefix, fetched page by page.
///
/// Each page is as of one moment. A key that exists throughout the scan appears exactly once. The keys of locks
/// don't appear. If a value has the wrong type, the iterator throws, and its next call continues after that key.
public struct KeyValueScan<Element: Sendable>: AsyncSequence, Sendable {
  let pages: ScanPages
  /// Converts an item of a page. Nil omits it.
  let convert: @Sendable (NodeResponseMessage) throws(KeyValueError) -> Element?

  /// Starts a scan from the first key.
  public func makeAsyncIterator() -> AsyncIterator { AsyncIterator(pages: pages, convert: convert) }

  /// The position of a scan.
  public struct AsyncIterator: AsyncIteratorProtocol {
    var pages: ScanPages
    let convert: @Sendable (NodeResponseMessage) throws(KeyValueError) -> Element?

    /// Returns the next key, or nil at the end.
    ///
    /// - Throws: ``KeyValueError``.
    public mutating func next() async throws -> Element? {
      while let item = try await pages.next() {
        if let element = try convert(item) { return element }
      }
      return nil
    }
  }
}

/// The items in the answers to a scan.
struct ScanPages: Sendable {
  private let store: KeyValueStore
  private let request: EncodedClientRequest
  private let timeout: Duration?
  private var items: ArraySlice<NodeResponseMessage> = []
  private var cursor: String?
  private var isLastPage = false
  var includesLocks = false
  /// The version as of which the first page was read.
  private(set) var firstVersion: UInt64?

  init(store: KeyValueStore, request: EncodedClientRequest, timeout: Duration?) {
    (self.store, self.request, self.timeout) = (store, request, timeout)
  }

  mutating func next() async throws(KeyValueError) -> NodeResponseMessage? {
    guard !Task.isCancelled else { throw .cancelled }
    while items.isEmpty, !isLastPage {
      let page = try await store.perform(request.with("cursor", cursor), until: store.deadline(timeout))
      items =
        page.objects("data").filter { [includesLocks] in includesLocks || !LockKeys.contain($0["key"]?.string)
        }[...]
      firstVersion = firstVersion ?? page["index"]?.integer()
      cursor = page["cursor"]?.string
      isLastPage = cursor == nil
    }
    return items.popFirst()
  }
}
