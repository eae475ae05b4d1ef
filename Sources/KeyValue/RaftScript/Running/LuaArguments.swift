/// The arguments of a library function. They are valid only until it returns.
package struct LuaArguments: RandomAccessCollection {
  private let start: UnsafeMutablePointer<LuaValue>
  package let count: Int

  init(start: UnsafeMutablePointer<LuaValue>, count: Int) { (self.start, self.count) = (start, count) }

  package var startIndex: Int { 0 }
  package var endIndex: Int { count }

  package subscript(place: Int) -> LuaValue {
    @inline(__always) unsafeAddress {
      precondition(place >= 0 && place < count, "the function has this argument")
      return UnsafePointer(start + place)
    }
  }

  /// Replaces an argument, so that the new value lives as long as the others.
  func replace(_ place: Int, with value: consuming LuaValue) {
    precondition(place >= 0 && place < count, "the function has this argument")
    start[place] = value
  }
}

/// The results of a library function, which are already in the stack. Any call would overwrite them there, so a function
/// creates them only to return them.
package struct LuaResults {
  let count: Int

  fileprivate init(count: Int) { self.count = count }

  package static var none: LuaResults { LuaResults(count: 0) }
}

extension LuaRun {
  /// Returns one result. It takes the place of the function.
  @inline(__always) package func results(_ value: consuming LuaValue) -> LuaResults {
    stack.put(value, at: top)
    return LuaResults(count: 1)
  }

  func results(_ first: consuming LuaValue, _ second: consuming LuaValue) -> LuaResults {
    adding(second, to: results(first))
  }

  func results(_ first: consuming LuaValue, _ second: consuming LuaValue, _ third: consuming LuaValue)
    -> LuaResults
  {
    adding(third, to: results(first, second))
  }

  /// Returns `count` results, which `item` returns by their offsets.
  @inline(__always) func results(count: Int, _ item: (Int) -> LuaValue) -> LuaResults {
    stack.reserve(upTo: top + count)
    for offset in 0..<count { stack.put(item(offset), at: top &+ offset) }
    return LuaResults(count: count)
  }

  /// Returns one result, and a list of others.
  func results(_ first: LuaValue, followedBy rest: [LuaValue]) -> LuaResults {
    results(count: 1 + rest.count) { $0 == 0 ? first : rest[$0 - 1] }
  }

  /// Returns the last result, or nil if there is none.
  func last(of results: LuaResults) -> LuaValue { results.count > 0 ? stack[top + results.count - 1] : .nil }

  func replace(_ offset: Int, of results: LuaResults, with value: consuming LuaValue) {
    precondition(offset >= 0 && offset < results.count, "the result exists")
    stack.put(value, at: top + offset)
  }

  func adding(_ value: consuming LuaValue, to results: LuaResults) -> LuaResults {
    stack.reserve(upTo: top + results.count + 1)
    stack.put(value, at: top + results.count)
    return LuaResults(count: results.count + 1)
  }
}
