/// Prints a run as text, to read in a terminal or to search.
public enum RunTrace {
  /// Returns the lines of a trace, without line breaks. Columns show the time, the host and the event.
  /// Violations are at the end, with the command that reproduces the run.
  ///
  /// Messages and operations are numbered (`#17` and `[17]`), so that a search finds related lines. The same
  /// recording always produces the same lines.
  public static func text(of recording: RunRecording) -> [String] {
    let nameMax = 24
    var words = EventText(nodes: recording.nodes, clients: recording.clients)
    // If the recording doesn't come from the simulator, the last tick may not be the greatest.
    let ticks = max(4, recording.events.reduce(0) { max($0, String($1.tick).count) })
    let names = recording.nodes.indices.reduce(4) { max($0, words.node($1).count) }
    let nodes = min(nameMax, names)
    var lines = [DisplayText.line(recording.title)]
    if recording.eventsDropped > 0 { lines.append("\(recording.eventsDropped) earlier events are missing") }
    lines.append("\(column("tick", ticks, isNumber: true))  \(column("node", nodes))  what")
    for event in recording.events {
      // A violation concerns the whole cluster, so the host that noticed it says little.
      let name = isViolation(event) ? "" : DisplayText.clipped(words.node(event.node), to: nameMax)
      let tick = column(String(event.tick), ticks, isNumber: true)
      lines.append("\(tick)  \(column(name, nodes))  \(words.text(of: event, isWhole: false))")
    }
    lines += recording.violations.map { "violated: \(DisplayText.line($0))" }
    lines.append("again: \(DisplayText.line(recording.command))")
    return lines
  }

  private static func isViolation(_ event: RunEvent) -> Bool {
    if case .violation = event.kind { return true }
    return false
  }

  private static func column(_ text: String, _ width: Int, isNumber: Bool = false) -> String {
    let padding = String(repeating: " ", count: max(0, width - text.count))
    return isNumber ? padding + text : text + padding
  }
}
