import RaftCore

/// The keys that may differ from what they would be without an accident.
///
/// The difference spreads through the writes of other clients, and ends where one of them replaces a key. Counter-example
/// to looking only at the accident's own keys: it deletes `a`, and a client's `SUNIONSTORE all a b` then lacks those members.
///
/// A flush has affected only the keys that existed, which a later replay finds out. Until ``resolve(existing:)``, a key
/// therefore has a cause that may turn out to be none.
struct UndoAffectedKeys {
  typealias Key = KeyStateToRestore.NamespaceAndKey

  private enum Cause {
    /// The accident has changed this key; nil if the key is unknown.
    case change(Key?)
    /// The accident has removed this key, if it existed before that revision.
    case flush(Key, revision: UInt64)
    /// Any of these earlier causes.
    case any([Int])
  }

  private struct KeyState {
    var cause: Int?
    /// The last write of another client since the key was replaced, and its cause.
    var write: (change: UndoExemptWrite, cause: Int)?
  }

  private let isChosen: (Key) -> Bool
  /// The first one stands for keys that a write reads without naming them.
  private var causes = [Cause.change(nil)]
  private var states: [Key: KeyState] = [:]
  /// The revision of the flush that applies to a namespace's keys without a state. The one for nil is that of all other
  /// namespaces.
  private var flushes: [Bytes?: UInt64?] = [:]
  private var hasBegun = false
  /// For each cause, the change or flush that it goes back to; nil if there is none.
  private var roots: [Int?] = []

  /// - Parameter isChosen: Whether the undo covers a key.
  init(isChosen: @escaping (Key) -> Bool) { self.isChosen = isChosen }

  // MARK: - The accident

  mutating func noteChange(of key: Key) {
    guard isChosen(key) else { return }
    hasBegun = true
    if let cause = states[key]?.cause, isCertain(cause) { return }
    let cause = add(.change(key))
    states[key, default: KeyState()].cause = cause
  }

  mutating func noteFlush(of namespace: Bytes?, at revision: UInt64) {
    hasBegun = true
    for (key, state) in states where (namespace == nil || namespace == key.namespace) && isChosen(key) {
      if let cause = state.cause, isCertain(cause) { continue }
      let own = add(.flush(key, revision: revision))
      let cause = join([state.cause, own])
      states[key]?.cause = cause
    }
    // After the first flush, a key without a state stays absent.
    if namespace == nil { flushes = flushes.mapValues { $0 ?? revision } }
    let first = flush(of: namespace) ?? revision
    flushes[namespace] = first
  }

  // MARK: - Other clients

  mutating func noteWrite(_ change: UndoExemptWrite, to outputs: [Key], from usage: CommandKeyDependencies) {
    guard hasBegun, !outputs.isEmpty else { return }
    var inputs: [Int?] = usage.readsUnnamedKeys ? [0] : []
    for key in usage.inputs { inputs.append(cause(of: key)) }
    let cause = join(inputs)
    for key in outputs {
      let isPlain = cause == nil && flush(of: key.namespace) == nil
      states[key] = isPlain ? nil : KeyState(cause: cause, write: cause.map { (change, $0) })
    }
  }

  mutating func noteOtherFlush(of namespace: Bytes?) {
    states = states.filter { namespace != nil && namespace != $0.key.namespace }
    if namespace == nil { flushes = [:] } else { flushes.updateValue(nil, forKey: namespace) }
  }

  // MARK: - Causes

  private func flush(of namespace: Bytes?) -> UInt64? {
    if let own = flushes[namespace] { return own }
    return flushes[nil].flatMap { $0 }
  }

  private mutating func cause(of key: Key) -> Int? {
    if let state = states[key] { return state.cause }
    guard let revision = flush(of: key.namespace), isChosen(key) else { return nil }
    let cause = add(.flush(key, revision: revision))
    states[key] = KeyState(cause: cause)
    return cause
  }

  private func isCertain(_ cause: Int) -> Bool { if case .change = causes[cause] { true } else { false } }

  private mutating func add(_ cause: Cause) -> Int {
    causes.append(cause)
    return causes.count - 1
  }

  private mutating func join(_ parts: [Int?]) -> Int? {
    let parts = Set(parts.compactMap { $0 }).sorted()
    if let certain = parts.last(where: isCertain) { return certain }
    // A write that is repeated has its own last result as an input. Otherwise, each repetition would add a cause.
    if let last = parts.last, case .any(let known) = causes[last], Set(known).isSuperset(of: parts.dropLast())
    {
      return last
    }
    return parts.count > 1 ? add(.any(parts)) : parts.first
  }

  // MARK: - Results

  /// The number of causes, each of which takes memory until the undo ends.
  var causeCount: Int { causes.count }

  /// The keys of which it matters whether they existed before a revision.
  var questions: [(number: Int, key: Key, revision: UInt64)] {
    causes.indices.compactMap { number in
      guard case .flush(let key, let revision) = causes[number] else { return nil }
      return (number, key, revision)
    }
  }

  /// - Parameter existing: The numbers of the ``questions`` whose keys existed.
  mutating func resolve(existing: Set<Int>) {
    var roots: [Int?] = []
    for (number, cause) in causes.enumerated() {
      switch cause {
      case .change: roots.append(number)
      case .flush: roots.append(existing.contains(number) ? number : nil)
      case .any(let parts): roots.append(parts.compactMap { roots[$0] }.first)
      }
    }
    self.roots = roots
  }

  /// The chosen keys that may differ.
  var affectedKeys: [Key] {
    states.filter { isChosen($0.key) && $0.value.cause.flatMap { roots[$0] } != nil }.map(\.key)
  }

  /// Returns a write to a key whose effect may depend on the accident, and the accident's key through which it does.
  func dependentWrite(to key: Key) -> (change: UndoExemptWrite, source: Key?)? {
    guard let write = states[key]?.write, let root = roots[write.cause] else { return nil }
    switch causes[root] {
    case .change(let source): return (write.change, source)
    case .flush(let source, _): return (write.change, source)
    case .any: return nil
    }
  }
}
