/// The rules that a state machine's own settings give for the size of its data. The replica only reports them.
package struct ReportedMaxmemorySettings: Hashable, Sendable {
  /// The limit, besides that of the options or the disks; nil if there is none.
  package var bytesMax: Int?
  /// Whether old data is removed at a limit, so that no write is rejected.
  package var evicts: Bool

  package init(bytesMax: Int? = nil, evicts: Bool = false) {
    (self.bytesMax, self.evicts) = (bytesMax, evicts)
  }
}
