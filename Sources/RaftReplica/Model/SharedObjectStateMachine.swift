/// A state machine whose copies may share objects.
protocol SharedObjectStateMachine {
  /// Returns a copy that later commands don't change.
  func unshared() -> Self
}
