import RaftCore

/// A dictionary whose order depends only on its changes, and so is the same in every process.
struct DeterministicDictionary<Value> {
  private(set) var entries: [(key: Bytes, value: Value)] = []
  private var places: [Bytes: Int] = [:]

  subscript(key: Bytes) -> Value? {
    get { places[key].map { entries[$0].value } }
    set {
      guard let newValue else { return remove(key) }
      if let place = places[key] {
        entries[place].value = newValue
      } else {
        places[key] = entries.count
        entries.append((key, newValue))
      }
    }
  }

  private mutating func remove(_ key: Bytes) {
    guard let place = places.removeValue(forKey: key) else { return }
    let last = entries.removeLast()
    if place < entries.count { (entries[place], places[last.key]) = (last, place) }
    if entries.isEmpty { self = DeterministicDictionary() }
  }
}
