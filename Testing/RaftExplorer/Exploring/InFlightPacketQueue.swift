import RaftCore

/// The numbers of the packets in transit to one node. Packets on a link stay in order, and strays may arrive
/// at any time.
struct InFlightPacketQueue: Hashable {
  private struct Link: Hashable {
    var from: NodeID
    var packets: [UInt32]
  }

  /// The packets that arrive in order, by sender.
  private var links: [Link] = []
  /// Duplicated and delayed packets, sorted.
  private var strays: [UInt32] = []

  mutating func append(_ packet: UInt32, from sender: NodeID) {
    let place = links.firstIndex { $0.from >= sender } ?? links.count
    if place == links.count || links[place].from != sender {
      links.insert(Link(from: sender, packets: []), at: place)
    }
    links[place].packets.append(packet)
  }

  mutating func addStray(_ packet: UInt32) {
    strays.insert(packet, at: strays.firstIndex { $0 >= packet } ?? strays.count)
  }

  func without(_ isUnwanted: (UInt32) -> Bool) -> InFlightPacketQueue {
    var rest = InFlightPacketQueue()
    for link in links {
      let packets = link.packets.filter { !isUnwanted($0) }
      if !packets.isEmpty { rest.links.append(Link(from: link.from, packets: packets)) }
    }
    rest.strays = strays.filter { !isUnwanted($0) }
    return rest
  }

  /// The packets that can arrive next, each with the remaining inbox. Packets in front of it on its link are
  /// lost.
  var deliveries: [(packet: UInt32, rest: InFlightPacketQueue)] {
    var found: [(packet: UInt32, rest: InFlightPacketQueue)] = []
    for (place, link) in links.enumerated() {
      for (position, packet) in link.packets.enumerated() {
        var rest = self
        rest.links[place].packets.removeFirst(position + 1)
        if rest.links[place].packets.isEmpty { rest.links.remove(at: place) }
        found.append((packet, rest))
      }
    }
    for (position, packet) in strays.enumerated() where position == 0 || strays[position - 1] != packet {
      var rest = self
      rest.strays.remove(at: position)
      found.append((packet, rest))
    }
    return found
  }

  /// The packets that a later one can overtake, each with the inbox after the packet becomes a stray.
  var delays: [(packet: UInt32, rest: InFlightPacketQueue)] {
    var found: [(packet: UInt32, rest: InFlightPacketQueue)] = []
    for (place, link) in links.enumerated() {
      for (position, packet) in link.packets.enumerated().dropLast() {
        var rest = self
        rest.links[place].packets.remove(at: position)
        rest.addStray(packet)
        found.append((packet, rest))
      }
    }
    return found
  }
}
