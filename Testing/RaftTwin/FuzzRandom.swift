import RaftCore
@_exported import RaftKVModel

/// A source of random numbers that are the same in every run.
package struct FuzzRandom: RandomNumberGenerator {
  private var source: RandomSource

  package init(seed: UInt64) { source = RandomSource(seed: seed) }

  package mutating func next() -> UInt64 { source.next() }

  package mutating func below(_ limit: Int) -> Int { limit <= 1 ? 0 : Int(next() % UInt64(limit)) }

  package mutating func isOne(in count: Int) -> Bool { below(count) == 0 }

  package mutating func element<Element>(of list: [Element]) -> Element? {
    list.isEmpty ? nil : list[below(list.count)]
  }

  /// Returns one of the arguments.
  mutating func one<Element>(of first: Element, _ others: Element...) -> Element {
    element(of: [first] + others) ?? first
  }
}
