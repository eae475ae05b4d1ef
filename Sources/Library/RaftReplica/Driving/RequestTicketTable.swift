import DequeModule
import RaftCore

/// A table with one element for each ticket in use. Tickets are added in ascending order.
struct RequestTicketTable<Element> {
  private var slots: Deque<(ticket: UInt64, element: Element?)> = []

  var isEmpty: Bool { slots.isEmpty }

  /// Adds an element under a ticket that is higher than all previous ones.
  mutating func add(_ element: Element, under ticket: UInt64) { slots.append((ticket, element)) }

  /// Removes and returns the element of a ticket.
  ///
  /// - Complexity: O(log n).
  mutating func remove(_ ticket: UInt64) -> Element? {
    guard let low = position(of: ticket) else { return nil }
    let element = low == 0 ? slots.removeFirst().element : slots[low].element.take()
    while let first = slots.first, first.element == nil { slots.removeFirst() }
    return element
  }

  /// The element of a ticket.
  subscript(ticket: UInt64) -> Element? { position(of: ticket).flatMap { slots[$0].element } }

  /// Returns the element of the lowest ticket that is at least `ticket`; nil if there is none, or it has been removed.
  func first(from ticket: UInt64) -> Element? {
    let low = (0..<slots.count).partitionPoint { slots[$0].ticket >= ticket }
    return low < slots.count ? slots[low].element : nil
  }

  private func position(of ticket: UInt64) -> Int? {
    // Most requests end in the order of their arrival.
    if !slots.isEmpty, slots[0].ticket == ticket { return 0 }
    let low = (0..<slots.count).partitionPoint { slots[$0].ticket >= ticket }
    return low < slots.count && slots[low].ticket == ticket ? low : nil
  }
}
