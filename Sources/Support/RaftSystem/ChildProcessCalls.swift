import RaftCSystem

/// Starts and finds processes.
package enum ChildProcessCalls {
  /// Starts this program again, with all signals blocked.
  ///
  /// - Parameters:
  ///   - arguments: The arguments, beginning with the program's name.
  ///   - variables: Additions to the environment.
  ///   - input: The descriptor of its standard input; nil for that of this process.
  /// - Returns: The id of the process; nil after a failure, whose reason is in `errno`.
  package static func startCopy(
    _ arguments: [[UInt8]], variables: [String: String] = [:], input: Int32? = nil
  )
    -> pid_t?
  {
    #if canImport(Darwin)
    var attributes: posix_spawnattr_t?
    var actions: posix_spawn_file_actions_t?
    var size = UInt32(4 * PATH_MAX)
    var path = [CChar](repeating: 0, count: Int(size))
    _ = _NSGetExecutablePath(&path, &size)
    #else
    var attributes = posix_spawnattr_t()
    var actions = posix_spawn_file_actions_t()
    // This name stays valid when an upgrade replaces the file.
    let path = "/proc/self/exe"
    #endif
    posix_spawnattr_init(&attributes)
    posix_spawn_file_actions_init(&actions)
    var signals = sigset_t()
    sigfillset(&signals)
    posix_spawnattr_setsigmask(&attributes, &signals)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK))
    if let input { posix_spawn_file_actions_adddup2(&actions, input, STDIN_FILENO) }
    let kept = EnvironmentVariables.bytes.filter { entry in
      !variables.keys.contains { entry.starts(with: "\($0)=".utf8) }
    }
    let words = copies(of: arguments)
    let environment = copies(of: kept + variables.map { Array("\($0.key)=\($0.value)".utf8) })
    var process: pid_t = 0
    let failure = posix_spawn(&process, path, &actions, &attributes, words, environment)
    for text in words + environment { free(text) }
    posix_spawn_file_actions_destroy(&actions)
    posix_spawnattr_destroy(&attributes)
    errno = failure
    return failure == 0 ? process : nil
  }

  private static func copies(of texts: [[UInt8]]) -> [UnsafeMutablePointer<CChar>?] {
    let terminated: [[CChar]] = texts.map { text in text.map { CChar(truncatingIfNeeded: $0) } + [0] }
    return terminated.map { strdup($0) } + [nil]
  }

  /// The arguments of this process, which needn't be UTF-8.
  package static var arguments: [[UInt8]] { texts(in: CommandLine.unsafeArgv) }

  /// Returns the C strings of a list that ends with nil.
  static func texts(in list: UnsafeMutablePointer<UnsafeMutablePointer<CChar>?>) -> [[UInt8]] {
    (0...).prefix { list[$0] != nil }.compactMap { list[$0] }.map {
      Array(UnsafeRawBufferPointer(start: $0, count: strlen($0)))
    }
  }

  /// Makes this process the parent of each descendant whose own parent ends. Returns false if the system can't.
  package static func adoptOrphans() -> Bool {
    #if canImport(Darwin)
    false
    #else
    csystem_control_process(PR_SET_CHILD_SUBREAPER, 1) == 0
    #endif
  }

  /// Has this process killed when the thread that started it ends, if the system can do that.
  package static func endWithParent() {
    #if !canImport(Darwin)
    _ = csystem_control_process(PR_SET_PDEATHSIG, UInt(SIGKILL))
    #endif
  }

  /// All processes that this one can see.
  package static var all: [(id: pid_t, parent: pid_t)] {
    #if canImport(Darwin)
    var name = [CTL_KERN, KERN_PROC, KERN_PROC_ALL]
    let stride = MemoryLayout<kinfo_proc>.stride
    var size = 0
    guard sysctl(&name, 3, nil, &size, nil, 0) == 0 else { return [] }
    // More processes may start between the two calls.
    var list = [kinfo_proc](repeating: kinfo_proc(), count: 2 * size / stride)
    size = list.count * stride
    guard sysctl(&name, 3, &list, &size, nil, 0) == 0 else { return [] }
    return list.prefix(size / stride).map { ($0.kp_proc.p_pid, $0.kp_eproc.e_ppid) }
    #else
    return (FileSystemCalls.names(in: "/proc") ?? []).compactMap { name in
      // The line is `ID (NAME) STATE PARENT …`, and the name may contain anything.
      guard let id = pid_t(name), let line = FileSystemCalls.contents(of: "/proc/\(name)/stat", upTo: 128),
        let end = line.lastIndex(of: UInt8(ascii: ")"))
      else { return nil }
      let digits = line[end...].dropFirst(4).prefix { $0 != UInt8(ascii: " ") }
      return pid_t(String(decoding: digits, as: UTF8.self)).map { (id, $0) }
    }
    #endif
  }
}
