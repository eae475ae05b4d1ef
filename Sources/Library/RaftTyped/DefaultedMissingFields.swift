import Synchronization

/// The fields that old commands have lacked, and that got an empty value for want of a default. All copies of a machine
/// share one list, so each field causes one warning.
final class DefaultedMissingFields: Sendable {
  /// A type may take the names of its keys from the data.
  private static let countMax = 64

  private let state = Mutex<(names: [String], receiver: (@Sendable (String) -> Void)?)>(([], nil))

  func add(_ names: [String]) {
    for name in names {
      state.withLock { state in
        guard state.names.count < Self.countMax, !state.names.contains(name) else { return }
        state.names.append(name)
        state.receiver?(Self.warning(about: name))
      }
    }
  }

  /// Passes the warnings so far, and all later ones, to `receiver`.
  func warn(through receiver: @escaping @Sendable (String) -> Void) {
    state.withLock { state in
      state.receiver = receiver
      for name in state.names { receiver(Self.warning(about: name)) }
    }
  }

  private static func warning(about name: String) -> String {
    "old data lacks \(name), which is now zero, false or empty there, whatever default it declares. Replicas may "
      + "differ: conform the type that has it to CodableDefaults, or make the field optional with nil as its default"
  }
}
