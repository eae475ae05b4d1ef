import RaftCore
import RaftProcess
import RaftServer
import RaftSystem

/// Shows a cluster continuously, until the process is interrupted. On a terminal, it updates the same lines.
/// Elsewhere, it prints one block after another.
struct LiveStatusDisplay {
  let node: NodeConnectionOptions
  let seconds: Int

  func run() throws {
    let screen = node.json ? nil : TerminalScreen()
    // If the named nodes no longer answer, the other known members are queried.
    var addresses = node.addresses
    while true {
      let begin = SystemClock.milliseconds
      let text: String
      do throws(NodeError) {
        let report = try ClusterProbe.report(askingAnyOf: addresses, seconds: min(node.patience, 3))
        let members = report.newest.members.map(\.address).filter { !node.addresses.contains($0) }
        if !members.isEmpty { addresses = node.addresses + members }
        text = node.json ? report.json() : report.liveText
      } catch {
        text = node.json ? JSONLine.text(["nodes": [String](), "error": error.description]) : "! \(error)"
      }
      if let screen {
        screen.show("\(Self.time)  every \(seconds) s, Ctrl-C to exit\n\n\(text)")
      } else {
        print(node.json ? text : "\(Self.time)\n\(text)\n")
        fflush(nil)
      }
      let left = seconds * 1_000 - (SystemClock.milliseconds - begin)
      if left > 0 { usleep(UInt32(left) * 1_000) }
    }
  }

  private static var time: String { Timestamp(seconds: RaftSystem.time(nil)).text }
}

/// The alternate screen of a terminal. When a signal ends the process, the terminal shows its normal screen
/// again.
struct TerminalScreen {
  /// Switches to the alternate screen; nil if the output isn't a terminal.
  init?() {
    guard isatty(STDOUT_FILENO) == 1 else { return nil }
    for number in [SIGINT, SIGTERM, SIGHUP, SIGQUIT] {
      signal(number) { number in
        let end: StaticString = "\u{1B}[?25h\u{1B}[?1049l"
        _ = write(STDOUT_FILENO, end.utf8Start, end.utf8CodeUnitCount)
        // The signal's default action ends the process, so that a shell knows the reason.
        signal(number, SIG_DFL)
        raise(number)
      }
    }
    Self.put("\u{1B}[?1049h\u{1B}[?25l")
  }

  /// Replaces the contents of the screen. Lines that are too long are wrapped or cut off, and lines that
  /// don't fit on the screen are left out.
  func show(_ text: String) {
    var size = winsize()
    let isKnown = ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 && size.ws_row > 0
    let (width, height) = isKnown ? (Int(size.ws_col), Int(size.ws_row)) : (80, 24)
    let lines = text.split(separator: "\n", omittingEmptySubsequences: false)
      .flatMap { Self.folded($0, to: width) }.prefix(height)
    // Each line is cleared only behind its end, because clearing all of it first would flicker.
    Self.put("\u{1B}[H" + lines.map { "\($0)\u{1B}[K" }.joined(separator: "\r\n") + "\u{1B}[J")
  }

  /// Wraps a sentence between words. Other lines are cut off, because wrapping would break the columns of a
  /// table.
  static func folded(_ line: Substring, to width: Int) -> [Substring] {
    guard line.count > width else { return [line] }
    guard let first = line.first, "!-? ".contains(first) else { return [line.prefix(width)] }
    var lines: [Substring] = []
    var rest = line
    while rest.count > width {
      let part = rest.prefix(width)
      let end = part.dropFirst().lastIndex(of: " ") ?? part.endIndex
      lines.append(rest[..<end])
      rest = rest[end...]
    }
    return lines + [rest]
  }

  private static func put(_ text: String) {
    var rest = text.utf8[...]
    while !rest.isEmpty {
      let count = Array(rest).withUnsafeBytes { write(STDOUT_FILENO, $0.baseAddress, $0.count) }
      guard count > 0 else { return }
      rest = rest.dropFirst(count)
    }
  }
}

// MARK: - The live view

extension ClusterReport {
  /// The column headings, short enough for a terminal with 80 columns.
  private static let liveHeads = ["ADDRESS", "ROLE", "LAG", "WRITES", "P99", "READS", "P99", "FREE", "CLOCK"]

  /// The live view in words: the leader, the load, and the state of each node.
  var liveText: String {
    let head = leaderAddress.map { "\($0) leads in term \(newest.term)" } ?? "No node leads"
    let traffic = views.compactMap(\.traffic)
    let writes = traffic.reduce(0) { $0 + $1.writes }
    let reads = traffic.reduce(0) { $0 + $1.reads }
    let rows = findings.map(liveRow)
    var lines = [
      "\(head); \(writes) writes/s, \(reads) reads/s", "", TextTable(Self.liveHeads, rows).text, "",
    ]
    lines += foundProblems.map(\.text)
    if asked.clusterID != nil { lines.append("- \(verdict.summary)") }
    if foundProblems.isEmpty, unchecked.isEmpty { lines.append("No problems found.") }
    return lines.joined(separator: "\n")
  }

  private func liveRow(of finding: AddressResult) -> [String] {
    let member = leader?.member(at: finding.address)
    guard let view = finding.view, views.contains(view) else {
      let word = finding.view == nil ? reportedRole(at: finding.address) ?? "NO ANSWER" : "NOT A MEMBER"
      let lag = member.flatMap { member in leader?.behind(member) }
      return [finding.address, word, lag.map { "\($0)" } ?? "-"] + Array(repeating: "-", count: 6)
    }
    let traffic = view.traffic
    return [
      view.address, part(of: view), "\(behind(view))",
      traffic.map { "\($0.writes)" } ?? "-", traffic?.writeMicroseconds.map(Words.duration) ?? "-",
      traffic.map { "\($0.reads)" } ?? "-",
      traffic?.readMicroseconds.map(Words.duration) ?? "-",
      view.space.map { Words.bytes($0.freeBytes) } ?? "-",
      member?.clockMilliseconds.map { "\($0 > 0 ? "+" : "")\($0) ms" } ?? "-",
    ]
  }
}

extension Words {
  /// `320 us`, `4.2 ms`, `1.5 s`.
  static func duration(microseconds: UInt64) -> String {
    func tenths(_ number: UInt64, _ unit: String) -> String { "\(number / 10).\(number % 10) \(unit)" }
    return switch microseconds {
    case ..<1_000: "\(microseconds) us"
    case 100_000..<1_000_000: "\(microseconds / 1_000) ms"
    case ..<1_000_000: tenths(microseconds / 100, "ms")
    default: tenths(microseconds / 100_000, "s")
    }
  }
}
