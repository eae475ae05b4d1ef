/// The horizontal layout of a diagram, with the time on the left, then the hosts, then the clients.
struct DiagramColumns {
  /// The names of the hosts. There is one more if an event happens at a host that the recording doesn't name.
  let nodes: [String]
  /// The names of the clients. There is one more if an event belongs to a client that the recording doesn't
  /// name.
  let clients: [String]
  /// The width of each host's column, in pixels.
  let nodeWidth: Double
  /// The width of each client's column, in pixels.
  let clientWidth: Double
  /// Whether there is room for text beside a client's line.
  var hasClientWords: Bool { clientWidth > 60 }
  /// The width of the time column, in pixels.
  static let left = 84.0

  private let named: (nodes: Int, clients: Int)

  init(_ recording: RunRecording) {
    let events = recording.events
    named = (recording.nodes.count, recording.clients.count)
    let named = named
    let hasOtherNode = events.contains { event in
      !event.nodes.allSatisfy { (0..<named.nodes).contains($0) }
    }
    let hasOtherClient = events.contains { event in
      event.client.map { !(0..<named.clients).contains($0) } ?? false
    }
    nodes = recording.nodes + (hasOtherNode ? ["other hosts"] : [])
    clients = recording.clients + (hasOtherClient ? ["others"] : [])
    nodeWidth = nodes.count <= 5 ? 168 : nodes.count <= 8 ? 132 : 104
    clientWidth = clients.count <= 4 ? 132 : 36
  }

  /// The number of host lines. It's at least one, so that every event has a place.
  var lines: Int { max(1, nodes.count) }

  var width: Double {
    Self.left + Double(lines) * nodeWidth + Double(clients.count) * clientWidth + 24
  }

  /// Returns the line of a host.
  func line(of node: Int) -> Int { (0..<named.nodes).contains(node) ? node : named.nodes }

  func x(line: Int) -> Double { Self.left + (Double(line) + 0.3) * nodeWidth }
  func x(node: Int) -> Double { x(line: line(of: node)) }

  func x(client: Int) -> Double {
    let line = (0..<named.clients).contains(client) ? client : named.clients
    return Self.left + Double(lines) * nodeWidth + 12 + Double(line) * clientWidth
  }

  /// The boundary between the hosts and the clients.
  var border: Double { Self.left + Double(lines) * nodeWidth - 8 }
}

extension RunEvent {
  /// The hosts that the event concerns.
  fileprivate var nodes: [Int] {
    switch kind {
    case .sent(_, let to, _, _): [node, to]
    case .arrived(_, let from): [node, from]
    default: [node]
    }
  }

  /// The client that sends the request or receives the answer.
  var client: Int? {
    switch kind {
    case .asked(let client, _, _), .answered(let client, _, _): client
    default: nil
    }
  }
}
