/// Work that a state machine has done for a tenant, in units of about 0.4 ns.
package struct TenantCharge: Hashable, Sendable {
  package static var unitsPerMillisecond: Int { (128 << 20) / 50 }

  package let tenant: UInt64
  package var units: Int

  package init(tenant: UInt64, units: Int) { (self.tenant, self.units) = (tenant, units) }
}
