import DequeModule

/// A queue in which tenants take turns, and within a tenant its addresses. The elements of one address keep their order.
///
/// Otherwise, a hundred clients of one application would get a hundred times the share of another application's only client.
struct FairQueue<Element: Equatable & Sendable>: Sendable {
  private struct TenantAddressKey: Hashable {
    let tenant: UInt64
    let address: UInt64

    init(_ tenant: UInt64, _ address: UInt64) { (self.tenant, self.address) = (tenant, address) }
  }

  /// The tenants, and the addresses of each, in the order of their next turns. None of them is without an element.
  private(set) var tenants: Deque<UInt64> = []
  private var addresses: [UInt64: Deque<UInt64>] = [:]
  private var groups: [TenantAddressKey: Deque<Element>] = [:]

  var isEmpty: Bool { tenants.isEmpty }

  /// All elements, in an order that is the same in every run.
  var all: [Element] {
    tenants.flatMap { tenant in
      (addresses[tenant] ?? []).flatMap { groups[TenantAddressKey(tenant, $0)] ?? [] }
    }
  }

  /// - Parameter isFirst: Whether it goes before the other elements of its address.
  mutating func add(_ element: Element, from source: AdmissionClientID, isFirst: Bool = false) {
    let group = TenantAddressKey(source.tenant, source.address)
    if addresses[source.tenant] == nil { tenants.append(source.tenant) }
    if groups[group] == nil { addresses[source.tenant, default: []].append(source.address) }
    if isFirst {
      groups[group, default: []].prepend(element)
    } else {
      groups[group, default: []].append(element)
    }
  }

  /// Removes the element whose turn it is. Tenants that must wait keep their positions.
  mutating func takeNext(where mayGo: (_ tenant: UInt64) -> Bool = { _ in true }) -> Element? {
    guard let position = tenants.firstIndex(where: mayGo), case let tenant = tenants.remove(at: position),
      let address = addresses[tenant]?.popFirst()
    else { return nil }
    let group = TenantAddressKey(tenant, address)
    let element = groups[group]?.popFirst()
    if groups[group]?.isEmpty == true { groups[group] = nil } else { addresses[tenant]?.append(address) }
    if addresses[tenant]?.isEmpty == true { addresses[tenant] = nil } else { tenants.append(tenant) }
    return element
  }

  /// Removes an element. Nobody loses a turn by that.
  mutating func remove(_ element: Element, from source: AdmissionClientID) {
    let group = TenantAddressKey(source.tenant, source.address)
    guard let position = groups[group]?.firstIndex(of: element) else { return }
    groups[group]?.remove(at: position)
    guard groups[group]?.isEmpty == true else { return }
    groups[group] = nil
    addresses[source.tenant]?.removeAll { $0 == source.address }
    guard addresses[source.tenant]?.isEmpty == true else { return }
    addresses[source.tenant] = nil
    tenants.removeAll { $0 == source.tenant }
  }
}
