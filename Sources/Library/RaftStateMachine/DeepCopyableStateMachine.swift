/// A state machine whose copies may share objects.
protocol DeepCopyableStateMachine {
  /// Returns a copy that later commands don't change.
  func unshared() -> Self
}
