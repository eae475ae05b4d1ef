import RaftSystem

extension PrometheusText {
  /// Writes the standard metrics of this process.
  mutating func writeOwnProcess() {
    let time = ProcessResourceUsage.microseconds
    writeProcess(
      microseconds: time.user &+ time.system, residentBytes: ProcessResourceUsage.residentBytes,
      files: ProcessResourceUsage.openFiles,
      filesMax: OpenFileLimit.current?.now)
  }

  mutating func write(_ usage: MemoryUsage) {
    write(
      "raftnode_memory_bytes", .gauge, "Memory of the process by component.", by: "component",
      usage.components)
    write("raftnode_memory_limit_bytes", .gauge, "Memory that the process may use.", usage.limit)
  }

  package mutating func writeProcess(microseconds: UInt64, residentBytes: Int, files: Int?, filesMax: UInt64?)
  {
    write(
      "process_cpu_seconds_total", .counter, "Total user and system CPU time spent in seconds.",
      Double(microseconds) / 1e6)
    write("process_resident_memory_bytes", .gauge, "Resident memory size in bytes.", residentBytes)
    write("process_open_fds", .gauge, "Number of open file descriptors.", files)
    write("process_max_fds", .gauge, "Maximum number of open file descriptors.", filesMax)
  }
}
