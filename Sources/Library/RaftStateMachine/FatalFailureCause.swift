/// The kind of failure that ends a node.
///
/// It travels as a label at the start of the reason. A new case of ``ReplicaEvent`` or `StoreError` would break the switches of
/// programs, and older nodes reject last words with another field.
package enum FatalFailureCause: String, CaseIterable, Sendable {
  case store = "its store failed"
  case machine = "its state machine failed"
  case tooOld = "its version is too old"
  case copy = "a running member has its identity"

  /// Reads the label of a reason. The reasons of a store have none.
  package init(of reason: String) {
    self = Self.allCases.first { reason.hasPrefix($0.rawValue + ": ") } ?? .store
  }

  package func label(_ reason: String) -> String { self == .store ? reason : "\(rawValue): \(reason)" }
}
