/// Makes spans for the calls of a replica or a client.
@usableFromInline
package protocol CallTracer: AnyObject, Sendable {
  /// - Parameter name: The name of the command or query; nil if it has none.
  func begin(_ operation: CallTracing.Operation, named name: String?, _ side: CallTracing.Side)
    -> any CallSpan
}

/// A span of a ``CallTracer``.
@usableFromInline
package protocol CallSpan: AnyObject, Sendable {
  /// The names and values of the headers that make this span the parent of one in another process, in turn.
  var headers: [String] { get }

  /// - Parameter error: The reason why the call wasn't served. The refusal of a command or query is none.
  func end(error: (any Error)?)
}

extension CallSpan {
  @usableFromInline
  package func end<Value>(after result: Result<Value, WriteFailure>) {
    if case .failure(let failure) = result { end(error: failure.publicError) } else { end(error: nil) }
  }
}

/// The type that RaftService conforms to ``CallTracerSource``. Linking that module is thus enough for spans, however a
/// program makes its replicas and clients, and other programs don't depend on swift-distributed-tracing.
@usableFromInline
package enum CallTracing {
  @usableFromInline
  package enum Operation: String {
    case propose
    case read
  }

  /// The part that a span plays.
  @usableFromInline
  package enum Side {
    /// A call of a replica in the same process. The current task has the parent.
    case local
    /// The same for a call of a ``ReplicaClient``.
    case client
    /// An attempt of a client's call at a replica, with the ``CallSpan/headers`` of the parent.
    case server([String])
  }

  /// Returns the tracer for a new replica or client; nil if the program has none.
  ///
  /// The cast must happen at run time, because this module can't see the conformance.
  @inline(never)
  package static func installed(in type: Any.Type = Self.self) -> (any CallTracer)? {
    (type as? any CallTracerSource.Type)?.makeTracer()
  }
}

package protocol CallTracerSource {
  static func makeTracer() -> (any CallTracer)?
}
