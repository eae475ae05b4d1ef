/// Draws a run as a space-time diagram. Time runs downwards, every host is a line, and every message is an
/// arrow.
public enum SpaceTimeDiagram {
  /// The maximum number of events to draw. Earlier events are left out. Browsers scroll through this many
  /// with ease.
  public static let eventsMax = 2_000

  /// Returns a self-contained HTML page that needs no other files and no network.
  ///
  /// The page shows everything in the recording as plain text and never interprets it. The same recording
  /// always produces the same bytes. Without scripts, the page shows everything. With scripts, readers can
  /// hide parts, zoom, and select an event to see what led to it.
  public static func html(of recording: RunRecording) -> String {
    let hidden = max(0, recording.events.count - eventsMax)
    let drawing = Drawing(recording, earlier: hidden)
    var shown = recording
    shown.events = Array(recording.events[hidden...])
    shown.eventsDropped += hidden
    var lines = head(recording.title)
    lines += ["<header>", "<h1>\(HTMLMarkup.escaped(recording.title))</h1>"]
    lines += violations(shown)
    lines.append(
      "<p>See it again: <code>\(HTMLMarkup.escaped(recording.command))</code></p>"
        + "<p>\(count(shown)) Time runs downwards, in ticks; where nothing happens it is compressed.</p>")
    lines += DiagramLegend.html(terms: drawing.terms)
    lines += controls
    lines += [
      "</header>", "<main>", "<div id=\"box\" tabindex=\"0\" role=\"region\" aria-label=\"Diagram\">",
    ]
    lines += drawing.svg(title: recording.title)
    lines += ["</div>", details, "</main>", "<details><summary>The same as text</summary><pre>"]
    lines += RunTrace.text(of: shown).map(HTMLMarkup.escapedLine)
    lines += ["</pre></details>", "<script>", script, "</script>", "</body>", "</html>", ""]
    return lines.joined(separator: "\n")
  }

  private static func head(_ title: String) -> [String] {
    [
      "<!DOCTYPE html>", "<html lang=\"en\">", "<head>", "<meta charset=\"utf-8\"/>",
      "<meta http-equiv=\"Content-Security-Policy\" "
        + "content=\"default-src 'none'; style-src 'unsafe-inline'; script-src 'unsafe-inline'\"/>",
      "<meta name=\"viewport\" content=\"width=device-width, initial-scale=1\"/>",
      "<title>\(HTMLMarkup.escaped(title))</title>", "<style>", style, "</style>", "</head>", "<body>",
    ]
  }

  /// Returns the broken rules, each with the tick of the event that reports it.
  private static func violations(_ recording: RunRecording) -> [String] {
    var items: [String] = []
    var told: Set<String> = []
    for (index, event) in recording.events.enumerated() {
      guard case .violation(let text) = event.kind else { continue }
      told.insert(text)
      items.append("<li><a href=\"#e\(index)\">tick \(event.tick)</a> \(HTMLMarkup.escaped(text))</li>")
    }
    for text in recording.violations where !told.contains(text) {
      items.append("<li>\(HTMLMarkup.escaped(text))</li>")
    }
    guard !items.isEmpty else { return ["<p>No rule was broken.</p>"] }
    return ["<section class=\"broken\"><h2>Violated</h2><ul>"] + items + ["</ul></section>"]
  }

  private static func count(_ shown: RunRecording) -> String {
    let events = "\(shown.events.count) \(shown.events.count == 1 ? "event" : "events")."
    guard shown.eventsDropped > 0 else { return events }
    return "The last \(events) <strong>\(shown.eventsDropped) earlier ones are not shown.</strong>"
  }

  private static var controls: [String] {
    let parts = [("beat", "heartbeats"), ("client", "clients"), ("disk", "disks"), ("commit", "commits")]
    let boxes = parts.map { name, words in
      "<label><input type=\"checkbox\" data-part=\"\(name)\" checked=\"checked\"/> \(words)</label>"
    }
    return ["<form id=\"controls\"><fieldset><legend>Show</legend>"] + boxes + [
      "</fieldset>",
      "<button type=\"button\" data-zoom=\"-1\" aria-label=\"Smaller\">−</button>",
      "<button type=\"button\" data-zoom=\"0\">1:1</button>",
      "<button type=\"button\" data-zoom=\"1\" aria-label=\"Larger\">+</button>",
      "<span>Ctrl and the wheel, or the keys + − 0: size. Click: what happened before. "
        + "J, K: next, previous event. Esc: everything.</span></form>",
    ]
  }

  private static let details =
    "<aside id=\"detail\"><p id=\"what\" aria-live=\"polite\">No event is chosen.</p><ol id=\"past\"></ol></aside>"
}

extension SpaceTimeDiagram {
  /// The parts of the diagram.
  struct Drawing {
    private let recording: RunRecording
    private let columns: DiagramColumns
    private let timeline: DiagramTimeline
    private let lives: DiagramLifelines
    private var marks: DiagramMarks
    /// The terms that occur, in ascending order.
    let terms: [UInt64]

    /// - Parameter earlier: The number of events before the diagram begins.
    init(_ recording: RunRecording, earlier: Int) {
      self.recording = recording
      columns = DiagramColumns(recording)
      let before = recording.events[..<earlier]
      let shown = recording.events[earlier...]
      timeline = DiagramTimeline(of: shown, columns: columns)
      lives = DiagramLifelines(
        earlier: before, shown: shown, isCut: recording.eventsDropped > 0, timeline: timeline,
        columns: columns)
      marks = DiagramMarks(earlier: before, shown: shown, timeline: timeline, columns: columns)
      terms = lives.terms
    }

    func svg(title: String) -> [String] {
      var marks = marks
      let width = HTMLMarkup.number(columns.width)
      let height = HTMLMarkup.number(timeline.bottom + 2 * DiagramTimeline.step)
      return [
        "<svg id=\"names\" width=\"\(width)\" height=\"30\" viewBox=\"0 0 \(width) 30\" aria-hidden=\"true\">"
      ] + names + [
        "</svg>",
        "<svg id=\"run\" width=\"\(width)\" height=\"\(height)\" viewBox=\"0 0 \(width) \(height)\" "
          + "role=\"group\" aria-labelledby=\"run-title run-desc\">",
        "<title id=\"run-title\">Space-time diagram: \(HTMLMarkup.escaped(title))</title>",
        "<desc id=\"run-desc\">Time runs downwards. Each host is a line, each message an arrow from its sender to its "
          + "receiver. The same events follow as text below.</desc>",
        "<defs><pattern id=\"hatch\" width=\"6\" height=\"6\" patternUnits=\"userSpaceOnUse\" "
          + "patternTransform=\"rotate(45)\"><path class=\"hatch\" d=\"M0 0V6\"/></pattern></defs>",
      ] + axis + lines + marks.svg() + ["</svg>"]
    }

    private var names: [String] {
      let nodes = columns.nodes.enumerated().map {
        (columns.x(line: $0.offset), columns.nodeWidth, $0.element)
      }
      let clients = columns.clients.enumerated().map {
        (columns.x(client: $0.offset), columns.clientWidth, $0.element)
      }
      let tick = "<text x=\"8\" y=\"20\">tick</text>"
      return [tick]
        + (nodes + clients).map { x, width, name in
          let words = DisplayText.name(name, within: Int(width / 8.5))
          return "<text x=\"\(HTMLMarkup.number(x - 6))\" y=\"20\"><title>\(HTMLMarkup.escaped(name))</title>"
            + "\(HTMLMarkup.escaped(words))</text>"
        }
    }

    /// The labels of the ticks, as many as there is room for.
    private var axis: [String] {
      var lines: [String] = []
      var last = -100.0
      let right = HTMLMarkup.number(columns.border)
      for (tick, height) in timeline.ticks where height >= last + 26 {
        last = height
        let y = HTMLMarkup.number(height)
        lines.append("<path class=\"grid\" d=\"M\(HTMLMarkup.number(DiagramColumns.left)) \(y)H\(right)\"/>")
        lines.append("<text class=\"tick\" x=\"8\" y=\"\(HTMLMarkup.number(height + 3.5))\">\(tick)</text>")
      }
      return lines
    }

    /// The lines of the hosts, with their pauses on top.
    private var lines: [String] {
      let parts = lives.parts.map { part in
        let x = HTMLMarkup.number(columns.x(line: part.line))
        let way = "M\(x) \(HTMLMarkup.number(part.top))V\(HTMLMarkup.number(part.bottom))"
        return "<path class=\"\(part.classes)\" d=\"\(way)\"/>"
      }
      let pauses = lives.pauses.map { pause in
        "<rect class=\"still\" x=\"\(HTMLMarkup.number(columns.x(line: pause.line) - 6))\" "
          + "y=\"\(HTMLMarkup.number(pause.top))\" width=\"12\" height=\"\(HTMLMarkup.number(pause.bottom - pause.top))\"/>"
      }
      return parts + pauses
    }
  }
}

extension DiagramLifelines {
  /// The terms of all lines, in ascending order.
  fileprivate var terms: [UInt64] {
    let all = parts.compactMap { part -> UInt64? in
      if case .up(let term, _) = part.life { return term }
      return nil
    }
    return all.sorted().reduce(into: []) { if $0.last != $1 { $0.append($1) } }
  }
}

extension DiagramLifelines.Part {
  fileprivate var classes: String {
    guard case .up(let term, let role) = life else { return "line down" }
    let part = ["leader", "candidate"].contains(role) ? " \(role)" : ""
    return "line \(term.map(DiagramMarks.colour) ?? "")\(part)"
  }
}
