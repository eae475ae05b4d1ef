/// Describes the events of a recording in words.
///
/// Pass the events in order. The value remembers the messages that it needs to describe their arrivals.
struct EventText {
  private let nodes: [String]
  private let clients: [String]
  private var messages: [UInt64: (to: Int, text: String)] = [:]

  init(nodes: [String], clients: [String]) {
    self.nodes = nodes.map(DisplayText.line)
    self.clients = clients.map(DisplayText.line)
  }

  /// Returns the name of a host, even if the recording doesn't name it.
  func node(_ index: Int) -> String { nodes.indices.contains(index) ? nodes[index] : "host \(index)" }

  /// Returns the name of a client, even if the recording doesn't name it.
  func client(_ index: Int) -> String { clients.indices.contains(index) ? clients[index] : "client \(index)" }

  /// Describes an event, without its time and place.
  ///
  /// - Parameter isWhole: Whether an arrival or a loss repeats the message's full text, or only its first
  ///   word.
  mutating func text(of event: RunEvent, isWhole: Bool) -> String {
    switch event.kind {
    case .started(let life): return "starts, life \(life)"
    case .crashed: return "crashes"
    case .paused(let until): return "stands still until \(until)"
    case .role(let name, let term): return "is \(DisplayText.line(name)) in term \(term)"
    case .sent(let message, let to, let text, let term):
      let text = DisplayText.line(DisplayText.withoutTypeNames(text))
      messages[message] = (to, text)
      return "-> \(node(to))  #\(message) \(text), term \(term)"
    case .arrived(let message, let from): return "<- \(node(from))  #\(message) \(told(message, isWhole))"
    case .lost(let message):
      let target = messages[message].map { " to \(node($0.to))" } ?? ""
      return "lost\(target)  #\(message) \(told(message, isWhole))"
    case .committed(let index): return "commits through \(index)"
    case .applied(let index): return "applies through \(index)"
    case .wrote(let text): return "writes \(DisplayText.line(text))"
    case .synced(let text): return "has on disk \(DisplayText.line(text))"
    case .snapshot(let text): return "snapshot \(DisplayText.line(text))"
    case .configuration(let text): return "configuration \(DisplayText.line(text))"
    case .asked(let client, let operation, let text):
      return
        "\(self.client(client)) asks  [\(operation)] \(DisplayText.line(DisplayText.withoutTypeNames(text)))"
    case .answered(let client, let operation, let text):
      return
        "\(self.client(client)) gets  [\(operation)] \(DisplayText.line(DisplayText.withoutTypeNames(text)))"
    case .fault(let text): return "! \(DisplayText.line(text))"
    case .violation(let text): return "VIOLATED \(DisplayText.line(text))"
    }
  }

  private func told(_ message: UInt64, _ isWhole: Bool) -> String {
    guard let text = messages[message]?.text else { return "sent before this recording" }
    return isWhole ? text : DisplayText.kind(text)
  }
}
