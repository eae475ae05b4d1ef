import Synchronization

extension MachineState {
  /// The memory that the state and its device hold, apart from unwritten changes. Any thread may ask for it.
  package var cachedBytes: Int {
    writtenBytes.load(ordering: .relaxed) + (cache?.records.bytes ?? 0) + (database?.memoryBytes ?? 0)
  }
}
