import Foundation
import Synchronization

/// The exit status of a process, or the signal that killed it.
enum ProcessEnd: Hashable, Sendable {
  case exited(Int32)
  case killed(signal: Int32)
}

/// A program that a test started. It's killed, at the latest, when this object is deallocated.
final class ChildProcess: Sendable {
  let processID: pid_t
  /// The working directory of the process, which also holds its output.
  private let directory: URL
  private let ending = Ending()

  /// Also guards the process id, because the system reuses the id once the exit status has been collected.
  private final class Ending: @unchecked Sendable {
    let condition = NSCondition()
    var end: ProcessEnd?
  }

  /// Starts a program.
  ///
  /// - Parameters:
  ///   - executable: The program's path, or its name to search for it in `PATH`.
  ///   - arguments: The arguments, without the program's name.
  ///   - environment: Variables in addition to those of the test.
  init(_ executable: String, _ arguments: [String], environment: [String: String] = [:]) throws {
    directory = FileManager.default.temporaryDirectory
      .appendingPathComponent("raftnode-test-\(getpid())-\(UInt64.random(in: 0 ... .max))")
    try FileManager.default.createDirectory(at: directory, withIntermediateDirectories: true)
    var (actions, attributes) = Spawning.blanks
    posix_spawn_file_actions_init(&actions)
    defer { posix_spawn_file_actions_destroy(&actions) }
    let flags = O_WRONLY | O_CREAT | O_APPEND
    try Spawning.changeDirectory(&actions, to: directory.path)
    posix_spawn_file_actions_addopen(&actions, 0, "/dev/null", O_RDONLY, 0)
    posix_spawn_file_actions_addopen(
      &actions, 1, directory.appendingPathComponent("output").path, flags, 0o600)
    posix_spawn_file_actions_addopen(
      &actions, 2, directory.appendingPathComponent("errors").path, flags, 0o600)
    // The process must not inherit the test's open sockets. Otherwise, closing one would no longer end its
    // connection.
    let closing = try Spawning.closeOtherFiles(&actions)
    posix_spawnattr_init(&attributes)
    defer { posix_spawnattr_destroy(&attributes) }
    var signals = sigset_t()
    sigemptyset(&signals)
    posix_spawnattr_setsigmask(&attributes, &signals)
    sigfillset(&signals)
    posix_spawnattr_setsigdefault(&attributes, &signals)
    posix_spawnattr_setflags(&attributes, Int16(POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | closing))
    var argv = ([executable] + arguments).map { strdup($0) } + [nil]
    defer { for argument in argv { free(argument) } }
    var variables = ProcessInfo.processInfo.environment.merging(environment) { $1 }
    // A node without `--volume` would record its directory in the user's home.
    variables["XDG_STATE_HOME"] = "/dev/null"
    var envp = variables.map { strdup("\($0)=\($1)") } + [nil]
    defer { for variable in envp { free(variable) } }
    var processID: pid_t = 0
    let status = posix_spawnp(&processID, executable, &actions, &attributes, &argv, &envp)
    guard status == 0 else {
      try? FileManager.default.removeItem(at: directory)
      throw SocketFailure("start \(executable)", status)
    }
    self.processID = processID
    Thread.detachNewThread { [ending, processID] in Self.awaitEnd(of: processID, ending) }
  }

  deinit {
    send(SIGKILL)
    _ = try? awaitEnd()
    try? FileManager.default.removeItem(at: directory)
  }

  private static func awaitEnd(of processID: pid_t, _ ending: Ending) {
    var information = siginfo_t()
    while waitid(P_PID, id_t(processID), &information, WEXITED | WNOWAIT) != 0, errno == EINTR {}
    ending.condition.lock()
    var status: Int32 = 0
    waitpid(processID, &status, 0)
    ending.end = status & 0x7F == 0 ? .exited((status >> 8) & 0xFF) : .killed(signal: status & 0x7F)
    ending.condition.broadcast()
    ending.condition.unlock()
  }

  /// Sends a signal if the process is still running. After SIGSTOP, it returns once every thread has stopped.
  /// One thread takes the signal and then stops the others, which can keep running for milliseconds on a busy
  /// machine.
  func send(_ signal: Int32) {
    ending.condition.lock()
    defer { ending.condition.unlock() }
    guard ending.end == nil else { return }
    kill(processID, signal)
    guard signal == SIGSTOP else { return }
    for _ in 0..<2_000 {
      if hasStopped { return }
      usleep(1_000)
    }
  }

  /// Whether every thread of the process has stopped.
  private var hasStopped: Bool {
    let tasks = "/proc/\(processID)/task"
    let threads = (try? FileManager.default.contentsOfDirectory(atPath: tasks)) ?? []
    return threads.allSatisfy { thread in
      let line = (try? String(contentsOfFile: "\(tasks)/\(thread)/stat", encoding: .utf8)) ?? ""
      return line.split(separator: ")").last?.split(separator: " ").first == "T"
    }
  }

  /// The way the process ended, or nil while it's running.
  var end: ProcessEnd? {
    ending.condition.lock()
    defer { ending.condition.unlock() }
    return ending.end
  }

  /// Waits until the process has ended.
  @discardableResult
  func awaitEnd(within seconds: Double = 30) throws -> ProcessEnd {
    let deadline = Date(timeIntervalSinceNow: seconds)
    ending.condition.lock()
    defer { ending.condition.unlock() }
    while ending.end == nil {
      guard ending.condition.wait(until: deadline) else {
        throw NeverHappened(
          "process \(processID) did not end within \(seconds) seconds; it printed:\n\(errors)")
      }
    }
    return ending.end ?? .exited(-1)
  }

  /// The text printed to standard output.
  var output: String { text("output") }
  /// The text printed to standard error.
  var errors: String { text("errors") }

  private func text(_ name: String) -> String {
    guard let data = try? Data(contentsOf: directory.appendingPathComponent(name)) else { return "" }
    return String(decoding: data, as: UTF8.self)
  }

  /// The CPU time that the process has used, in seconds.
  func processorSeconds() throws -> Double {
    let text = try String(contentsOfFile: "/proc/\(processID)/stat", encoding: .utf8)
    // The second field, the name, is in parentheses and may contain spaces.
    let fields = text[(text.lastIndex(of: ")") ?? text.startIndex)...].split(separator: " ")
    guard fields.count > 13, let user = Double(fields[12]), let system = Double(fields[13]) else {
      throw NeverHappened("/proc tells the times of process \(processID): '\(text)'")
    }
    return (user + system) / Double(sysconf(Int32(_SC_CLK_TCK)))
  }
}

#if canImport(Darwin)
/// The parts of `posix_spawn` that differ between systems.
private enum Spawning {
  static var blanks: (posix_spawn_file_actions_t?, posix_spawnattr_t?) { (nil, nil) }

  static func changeDirectory(_ actions: inout posix_spawn_file_actions_t?, to path: String) throws {
    posix_spawn_file_actions_addchdir_np(&actions, path)
  }

  /// Returns the flags that this needs.
  static func closeOtherFiles(_ actions: inout posix_spawn_file_actions_t?) throws -> Int32 {
    POSIX_SPAWN_CLOEXEC_DEFAULT
  }
}
#else
/// Swift's module for glibc omits two of its functions.
private enum Spawning {
  static var blanks: (posix_spawn_file_actions_t, posix_spawnattr_t) { (.init(), .init()) }

  private typealias ChangeDirectory =
    @convention(c) (UnsafeMutablePointer<posix_spawn_file_actions_t>, UnsafePointer<CChar>) -> Int32
  private typealias CloseFrom =
    @convention(c) (UnsafeMutablePointer<posix_spawn_file_actions_t>, Int32) -> Int32

  static func changeDirectory(_ actions: inout posix_spawn_file_actions_t, to path: String) throws {
    let function = unsafeBitCast(try symbol("posix_spawn_file_actions_addchdir_np"), to: ChangeDirectory.self)
    _ = function(&actions, path)
  }

  static func closeOtherFiles(_ actions: inout posix_spawn_file_actions_t) throws -> Int32 {
    let function = unsafeBitCast(try symbol("posix_spawn_file_actions_addclosefrom_np"), to: CloseFrom.self)
    _ = function(&actions, 3)
    return 0
  }

  private static func symbol(_ name: String) throws -> UnsafeMutableRawPointer {
    guard let symbol = dlsym(nil, name) else {
      throw NeverHappened("this glibc is 2.34 or newer, and has \(name)")
    }
    return symbol
  }
}
#endif

/// The products and sources of the package.
enum BuiltProduct {
  /// The programs whose release builds are tested.
  private static let optimized =
    ProcessInfo.processInfo.environment["RAFTNODE_TEST_RELEASE"]?.components(separatedBy: " ") ?? []

  /// The path of a program that was built together with these tests, or of its release build. As for the scenarios,
  /// `RAFTNODE` can name another `raftnode`, such as the one that we ship.
  static func path(_ name: String) throws -> String {
    if name == "raftnode", let path = ProcessInfo.processInfo.environment["RAFTNODE"], !path.isEmpty {
      return path.hasPrefix("/") ? path : packageDirectory.appending(path: path).path
    }
    if optimized.contains(name) { return packageDirectory.appending(path: ".build/release/\(name)").path }
    // The tests are either a separate program or a bundle in the build directory.
    #if canImport(Darwin)
    var folder = Bundle(for: ChildProcess.self).bundleURL
    #else
    var folder = URL(fileURLWithPath: "/proc/self/exe").resolvingSymlinksInPath()
    #endif
    for _ in 0..<4 {
      folder = folder.deletingLastPathComponent()
      let program = folder.appendingPathComponent(name).path
      if FileManager.default.isExecutableFile(atPath: program) { return program }
    }
    throw NeverHappened("\(name) was built beside the tests; build it with 'swift build --build-tests'")
  }

  /// The directory of the package's sources.
  static var packageDirectory: URL {
    var folder = URL(fileURLWithPath: #filePath)
    for _ in 0..<4 { folder = folder.deletingLastPathComponent() }
    return folder
  }
}
