import RaftServer

extension Problem {
  /// Returns the problem of a node whose memory limit differs from the one for which it has sized its buffers.
  ///
  /// A small difference is no reason for a restart, because a hypervisor may change the size of a machine at any time.
  static func ofMemoryLimit(_ present: Int, planned: Int, at address: @autoclosure () -> String) -> Problem? {
    guard abs(present - planned) > planned / 16 else { return nil }
    let address = address()
    return Problem(
      .memoryLimitChanged, at: address,
      "The memory limit of \(address) has changed from \(planned >> 20) to \(present >> 20) MiB since its start.",
      advice: present < planned
        ? "Restart the node. Its caches and its limits on data and commands are too large until then, and can exhaust the memory."
        : "Restart the node, so that it uses the additional memory.")
  }
}
