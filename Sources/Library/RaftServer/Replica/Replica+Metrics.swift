import RaftTransport

extension Replica {
  /// Returns the values that `/metrics` has for any machine.
  package func metricSamples() async -> [PrometheusText.Sample] {
    await withCheckedContinuation { done in
      loop.async { [self] in done.resume(returning: metricsText().samples) }
    }
  }
}
