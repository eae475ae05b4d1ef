import RaftKV
import RaftSystem

extension NodeUsage.Process {
  /// The current resource usage of this process.
  static var current: Self {
    let time = SystemUsage.microseconds
    var process = Self(
      id: Int(getpid()), residentBytes: SystemUsage.residentBytes, userMicroseconds: time.user,
      systemMicroseconds: time.system)
    (process.openFiles, process.openFilesMax) = (SystemUsage.openFiles, OpenFileLimit.current?.now)
    return process
  }
}
