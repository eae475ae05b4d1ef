import Synchronization

/// Passes values to any number of observers, each of which has a buffer of its own. Any thread may use it.
final class ObserverBroadcaster<Element: Sendable>: Sendable {
  private struct Observer: Sendable {
    let id: UInt64
    let yield: @Sendable (Element) -> Void
    let finish: @Sendable ((any Error)?) -> Void
  }

  private struct State {
    var observers: [Observer] = []
    var lastID: UInt64 = 0
    var recent: [Element] = []
    var hasEnded = false
  }

  private let state = Mutex(State())
  private let recentMax: Int
  /// It spares a replica without observers the lock in each turn.
  private let hasEverBeenObserved = Atomic(false)

  /// - Parameter recentMax: The number of the latest values to keep for observers that come later.
  init(keeping recentMax: Int = 0) { self.recentMax = recentMax }

  var isObserved: Bool {
    hasEverBeenObserved.load(ordering: .acquiring) && state.withLock { !$0.observers.isEmpty }
  }

  // Observers are called outside the lock, because one that ends removes itself.
  func send(_ element: Element) {
    let observers = state.withLock { state in
      state.recent.append(element)
      if state.recent.count > recentMax { state.recent.removeFirst() }
      return state.observers
    }
    for observer in observers { observer.yield(element) }
  }

  /// Ends the sequences of the current observers with an error. Later ones start afresh.
  func interrupt(with error: any Error) {
    for observer in state.withLock({ $0.observers }) { observer.finish(error) }
  }

  /// Ends the sequences of all observers, also of later ones.
  func end() {
    let observers = state.withLock { state in
      state.hasEnded = true
      return state.observers
    }
    for observer in observers { observer.finish(nil) }
  }

  /// Calls the handler with each value from now on, on the thread that sends it.
  func observe(_ handler: @escaping @Sendable (Element) -> Void) {
    _ = add(withRecent: false, yield: handler, finish: { _ in })
  }

  /// Returns a sequence that drops its oldest values when it is full.
  func lossyStream(buffering limit: Int, withRecent: Bool) -> AsyncStream<Element> {
    let (stream, continuation) = AsyncStream<Element>.makeStream(
      bufferingPolicy: .bufferingNewest(max(limit, 1)))
    let id = add(
      withRecent: withRecent, yield: { continuation.yield($0) }, finish: { _ in continuation.finish() })
    continuation.onTermination = { [weak self] _ in self?.remove(id) }
    return stream
  }

  /// Returns a sequence that ends with ``ChangesMissed/fellBehind`` when it is full. It omits what `convert` turns into nil.
  func stream<Value: Sendable>(
    buffering limit: Int, _ convert: @escaping @Sendable (Element) -> Value?
  ) -> AsyncThrowingStream<Value, any Error> {
    let (stream, continuation) = AsyncThrowingStream<Value, any Error>.makeStream(
      bufferingPolicy: .bufferingOldest(max(limit, 1)))
    let yield: @Sendable (Element) -> Void = {
      if let value = convert($0), case .dropped = continuation.yield(value) {
        continuation.finish(throwing: ChangesMissed.fellBehind)
      }
    }
    let id = add(withRecent: false, yield: yield, finish: { continuation.finish(throwing: $0) })
    continuation.onTermination = { [weak self] _ in self?.remove(id) }
    return stream
  }

  private func add(
    withRecent: Bool, yield: @escaping @Sendable (Element) -> Void,
    finish: @escaping @Sendable ((any Error)?) -> Void
  ) -> UInt64 {
    hasEverBeenObserved.store(true, ordering: .releasing)
    // A new observer can't remove itself yet, so it may be called inside the lock, which keeps the order.
    return state.withLock { state in
      state.lastID += 1
      if withRecent { for element in state.recent { yield(element) } }
      if state.hasEnded {
        finish(nil)
      } else {
        state.observers.append(Observer(id: state.lastID, yield: yield, finish: finish))
      }
      return state.lastID
    }
  }

  private func remove(_ id: UInt64) { state.withLock { $0.observers.removeAll { $0.id == id } } }
}
