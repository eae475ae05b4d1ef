/// A node's resource usage and load.
package struct NodeUsage: Hashable, Sendable {
  /// The process, as reported by the operating system.
  package struct Process: Hashable, Sendable {
    /// The process ID.
    package var id: Int
    /// The resident memory in bytes.
    package var residentBytes: Int
    /// The processor time spent in user mode, in microseconds.
    package var userMicroseconds: UInt64
    /// The processor time spent in system mode, in microseconds.
    package var systemMicroseconds: UInt64
    /// The number of open files and connections; nil if unknown.
    package var openFiles: Int?
    /// The maximum number of open files and connections; nil if unknown.
    package var openFilesMax: UInt64?

    /// Creates the description of a process.
    package init(id: Int, residentBytes: Int, userMicroseconds: UInt64, systemMicroseconds: UInt64) {
      self.id = id
      self.residentBytes = residentBytes
      self.userMicroseconds = userMicroseconds
      self.systemMicroseconds = systemMicroseconds
    }
  }

  /// The process; nil if unknown.
  package var process: Process?
  /// The number of commands in the last second.
  package var commandsPerSecond: UInt64 = 0
  /// The statistics of the data; nil while they are unavailable.
  package var figures: KeyspaceFigures?

  /// Creates a value without any data.
  package init() {}
}
