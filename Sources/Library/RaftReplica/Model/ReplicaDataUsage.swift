/// The size of a replica's data and its limit, in bytes. Servers read them for every write, so they aren't behind generic
/// code. Use it on the replica's loop.
package final class ReplicaDataUsage {
  package internal(set) var bytes = 0 { didSet { if bytes > peakBytes { peakBytes = bytes } } }
  /// The largest size since the node started.
  package private(set) var peakBytes = 0
  package internal(set) var limit: Int?
  /// The limit for evictions. It is above ``limit`` while other files fill the disks, which may soon be gone.
  package internal(set) var lastingLimit: Int?
}
