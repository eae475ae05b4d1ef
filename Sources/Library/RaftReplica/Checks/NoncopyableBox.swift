import Dispatch
import RaftCore
import RaftStore
import RaftTransport
import Synchronization

/// A container that carries a noncopyable value into a closure that is called once.
///
/// It is `@unchecked Sendable` because it moves from one thread to the next and is never shared.
final class NoncopyableBox<Content: ~Copyable>: @unchecked Sendable {
  private var content: Content?

  init(_ content: consuming Content) { self.content = consume content }

  /// Returns the content, or nil if it was already taken.
  func open() -> Content? { content.take() }
}
