import RaftKV
import RaftSystem

extension NodeUsage.Process {
  /// The current resource usage of this process.
  static var current: Self {
    let time = ProcessResourceUsage.microseconds
    var process = Self(
      id: Int(getpid()), residentBytes: ProcessResourceUsage.residentBytes, userMicroseconds: time.user,
      systemMicroseconds: time.system)
    (process.openFiles, process.openFilesMax) = (ProcessResourceUsage.openFiles, OpenFileLimit.current?.now)
    return process
  }
}
