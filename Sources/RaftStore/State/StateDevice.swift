import RaftCore

/// Storage for the state of a state machine. It is an ordered store without a write-ahead log. After a crash,
/// all batches from some point on are lost, unless they were flushed. The device detects damage by itself
/// whenever it reads data.
public protocol StateDevice: AnyObject, OrderedView {
  /// Applies all changes in the batch atomically. Only one thread at a time may call it.
  func apply(_ batch: WriteBatch) throws(StoreError)

  /// Returns once everything applied before the call is on stable storage. Can be called from any thread.
  func flush() throws(StoreError)

  /// Returns a view of the current contents, which later changes do not affect. Any thread can read it.
  func view() throws(StoreError) -> any OrderedView

  /// The approximate size of its contents on the device, in bytes. By default, 0.
  var estimatedBytes: Int { get }

  /// The number of removed keys that scans on the current thread have had to skip so far. If it grows a lot
  /// between two keys, the state removes the range between them. By default, 0.
  var skippedTombstones: Int { get }
}

extension StateDevice {
  /// Always 0, for unknown.
  public var estimatedBytes: Int { 0 }

  /// Always 0, for a device that keeps no trace of removed keys.
  public var skippedTombstones: Int { 0 }
}

/// Storage for all of a node's states: the current one, and one that is being received.
public protocol StateHome: Sendable {
  /// Opens the state of a generation, or creates an empty one.
  func open(_ generation: UInt64) throws(StoreError) -> any StateDevice

  /// Removes every other generation. States that are still in use are removed afterwards.
  func removeAll(but generation: UInt64) throws(StoreError)
}

/// Storage whose states are databases, so that their files can serve as snapshots.
protocol CheckpointableStateStorage: StateHome {
  /// Opens a new generation with the files of a snapshot.
  func open(_ generation: UInt64, sharing files: SnapshotFolder) throws(StoreError) -> any StateDevice

  /// Begins to receive the files of a snapshot. `bytes` is the total size, including the file list.
  func receive(bytes: UInt64) throws(StoreError) -> DirectorySnapshotReceiver
}
