/// A node's resource usage and load.
public struct NodeUsage: Hashable, Sendable {
  /// The process, as reported by the operating system.
  public struct Process: Hashable, Sendable {
    /// The process ID.
    public var id: Int
    /// The resident memory in bytes.
    public var residentBytes: Int
    /// The processor time spent in user mode, in microseconds.
    public var userMicroseconds: UInt64
    /// The processor time spent in system mode, in microseconds.
    public var systemMicroseconds: UInt64
    /// The number of open files and connections; nil if unknown.
    public var openFiles: Int?
    /// The maximum number of open files and connections; nil if unknown.
    public var openFilesMax: UInt64?

    /// Creates the description of a process.
    public init(id: Int, residentBytes: Int, userMicroseconds: UInt64, systemMicroseconds: UInt64) {
      self.id = id
      self.residentBytes = residentBytes
      self.userMicroseconds = userMicroseconds
      self.systemMicroseconds = systemMicroseconds
    }
  }

  /// The process; nil if unknown.
  public var process: Process?
  /// The number of commands in the last second.
  public var commandsPerSecond: UInt64 = 0
  /// The statistics of the data; nil while they are unavailable.
  public var figures: KeyspaceFigures?

  /// Creates a value without any data.
  public init() {}
}
