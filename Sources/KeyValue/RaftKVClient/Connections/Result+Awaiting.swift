extension Result where Failure == any Error {
  /// Holds back an error, for callers whose cleanup must wait, which `defer` can't.
  package init(awaiting body: () async throws -> Success) async {
    do { self = .success(try await body()) } catch { self = .failure(error) }
  }
}
