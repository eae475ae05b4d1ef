import RaftCore

/// A substitute for a program's machine whose code isn't here. It passes the bytes of one snapshot on to another, unread.
package struct SnapshotPassthroughMachine: StateMachine {
  private var rest = SnapshotReader([])

  package init() {}

  package func apply(_ command: Bytes, at context: ApplyContext) -> Bytes {
    preconditionFailure("a machine without its code is only restored, and never runs")
  }

  package func read(_ query: Void) {}

  package mutating func restore(from reader: inout SnapshotReader) { swap(&rest, &reader) }

  package func snapshot(into writer: inout SnapshotWriter) {
    var rest = rest
    rest.copyRest(into: &writer)
  }
}
