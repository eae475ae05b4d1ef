extension AppendEntries {
  /// Returns whether `entries` are those that the message names, and collects the configurations in them.
  func names<Payload>(
    _ entries: ArraySlice<Entry<Payload>>, configurations: inout [IndexedConfiguration]
  ) -> Bool {
    guard entries.count == Int(count), previous.index <= .highestPlausible else { return false }
    var index = previous.index
    for position in entries.indices {
      index = index.next
      guard entries[position].id == EntryID(term: entriesTerm, index: index) else { return false }
      if case .configuration(let configuration) = entries[position].content {
        configurations.append(IndexedConfiguration(index: index, configuration: configuration))
      }
    }
    return true
  }
}
