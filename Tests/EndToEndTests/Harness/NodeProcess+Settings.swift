@testable import RaftSmokeTests

extension NodeProcess {
  /// Changes a setting of the cluster, once that takes writes.
  func configure(_ name: String, _ value: String) throws {
    try eventually("the setting is changed") {
      try ask(#"{"type":"config","name":"\#(name)","value":"\#(value)"}"#).refusal == nil
    }
  }
}
