import RaftCore

/// The time since each member of a standby last had all committed entries. Times are in milliseconds.
///
/// The leader measures that, and tells the others. Every node keeps the result, so a lag survives an election, and grows at a
/// standby that no longer hears the leader.
struct StandbyLagTracker: Sendable {
  private struct Figure {
    let member: NodeID
    /// The latest time at which the member certainly had all committed entries. It may be before this clock's zero.
    var currentAt: Int64?
    /// The leader's latest figure, and the time of its arrival, or else of the member's.
    var told: UInt64?
    var toldAt: UInt64
  }

  private static var samplesMax: Int { 256 }
  /// The time for which the leader's figure counts as current.
  private static var freshMilliseconds: UInt64 { 2_500 }

  /// Commit indexes of the past, each with the last time at which it was the cluster's.
  private var samples: [(index: LogIndex, time: UInt64)] = []
  private var figures: [Figure] = []
  /// The site that may fail over, and the time at which this node has found that committed.
  private var designation: (site: String, since: UInt64)?
  /// The time for which a member without any figure is overdue, if that is more than this node has waited for one.
  var assumedLag: UInt64 = 0

  /// Follows the current standbys, and the site that may fail over.
  mutating func follow(_ standbys: [NodeID], designated site: String?, at now: UInt64) {
    if site != designation?.site { designation = site.map { ($0, now) } }
    guard !standbys.elementsEqual(figures, by: { $0 == $1.member }) else { return }
    figures = standbys.map { id in figure(of: id) ?? Figure(member: id, toldAt: now) }
  }

  private func figure(of member: NodeID) -> Figure? { figures.first { $0.member == member } }

  /// Records that nothing beyond an index was committed at a time.
  mutating func note(commit index: LogIndex, at time: UInt64) {
    if samples.last?.index == index { samples.removeLast() }
    samples.append((index, time))
    guard samples.count > Self.samplesMax else { return }
    // The older a sample is, the more often it has been thinned out, so long lags are less exact.
    let older = Self.samplesMax / 2
    samples = samples.enumerated().filter { $0.offset >= older || $0.offset.isMultiple(of: 2) }.map(\.element)
  }

  /// Records what the leader knows about a member that has answered it.
  mutating func note(_ member: NodeID, holds match: LogIndex, heardAt heard: UInt64, at now: UInt64) {
    guard let sample = samples.last(where: { $0.index <= match }) else { return }
    let measured = now - min(sample.time, heard, now)
    take(min(measured, lag(of: member, at: now) ?? .max), of: member, sentAfter: now, at: now)
  }

  /// Records the figure that the leader has sent.
  ///
  /// - Parameter sent: A time before it was sent; nil if none is known. A figure can wait in a broken link for long.
  mutating func take(_ lag: UInt64, of member: NodeID, sentAfter sent: UInt64?, at now: UInt64) {
    guard let place = figures.firstIndex(where: { $0.member == member }) else { return }
    let lag = min(lag, 1 << 47)
    (figures[place].told, figures[place].toldAt) = (lag, now)
    guard let sent else { return }
    figures[place].currentAt = max(figures[place].currentAt ?? .min, Int64(sent) - Int64(lag))
  }

  /// Returns a time that is never less than the member's lag; nil if this node knows of none.
  func lag(of member: NodeID, at now: UInt64) -> UInt64? {
    figure(of: member)?.currentAt.map { UInt64(clamping: Int64(now) - $0) }
  }

  /// Returns the lag as the leader has measured it, or the time without such news; nil unless the member belongs to a standby.
  ///
  /// Alarms go by this. With ``lag(of:at:)``, the delay of the news alone could make a node turn its clients away.
  func overdue(_ member: NodeID, at now: UInt64) -> UInt64? {
    guard let figure = figure(of: member) else { return nil }
    let age = now - min(figure.toldAt, now)
    guard age > Self.freshMilliseconds else { return figure.told ?? 0 }
    return figure.told.map { $0 + age } ?? max(age, assumedLag)
  }

  /// Returns whether a majority of a site has been up to date since it was designated. Its nodes go by their own logs.
  func knowsOfDesignation(_ site: String, members: [NodeID]) -> Bool {
    guard let designation, designation.site == site else { return false }
    return 2 * members.count { figure(of: $0)?.currentAt ?? .min > Int64(designation.since) } > members.count
  }
}
