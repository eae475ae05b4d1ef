import RaftChecksum
import RaftCore
import RaftStore
import RaftSystem
import RaftText

/// An operation of the log that a node has begun to apply.
package struct ApplyingOperationMarker: ByteCodable, Hashable {
  package var entry: EntryID
  /// The number of operations before this one in its entry.
  package var position: Int
  package var revision: UInt64
  /// The name of the command; empty if it wasn't decoded.
  var name: Bytes = []

  static let nameBytesMax = 400

  package var wasDecoded: Bool { !name.isEmpty }

  func isBefore(_ other: Self) -> Bool { (entry.index, position) < (other.entry.index, other.position) }

  func isSame(as other: Self) -> Bool { entry == other.entry && position == other.position }

  /// The revision, with the command's name if that is known.
  package var title: String {
    "revision \(revision)"
      + (name.isEmpty ? "" : " (\(name.legible(upTo: Self.nameBytesMax, isProse: true)))")
  }

  package func encode(into writer: inout ByteWriter) {
    entry.encode(into: &writer)
    writer.write(UInt32(clamping: position))
    writer.write(revision)
    writer.write(name)
  }
}

extension ApplyingOperationMarker {
  package init(from reader: inout ByteReader) throws(MalformedBytes) {
    self.init(
      entry: try EntryID(from: &reader), position: Int(try reader.readUInt32()),
      revision: try reader.readUInt64(), name: try reader.readBytes())
  }
}

/// The file `APPLYING` in a node's directory. A mark only has to outlive the process, so it isn't synced. A failed write is
/// ignored, because it can only cost a hint. The slots of the ``TrapJournal`` follow those of the marks, and are synced.
final class ApplyCrashMarkerFile: Sendable {
  enum MarkerKind: Int, CaseIterable {
    /// The operation that is running, or that ended the last run.
    case current
    /// The operation that ended earlier runs, until the node gets past it. Counter-example to one slot: the node starts,
    /// applies earlier entries again, and waits for a majority. The operator stops it, and `recover` finds no mark.
    case fatal
    /// The operation that was running when an earlier run ended. That alone proves nothing, because a kill from outside
    /// hits any operation.
    case suspect
    /// The furthest entry that any run is known to have applied; see ``AppliedIndexRecorder``.
    case applied
  }

  private static let name = "APPLYING"
  private static let slotBytes = 512
  private let descriptor: Int32

  init(in folder: String) throws(StoreError) {
    descriptor = try PrivateFile.openLasting(Self.name, in: folder)
  }

  /// Returns nil if the directory has no such file.
  init?(reading folder: String) {
    let descriptor = open("\(folder)/\(Self.name)", O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    guard descriptor >= 0 else { return nil }
    self.descriptor = descriptor
  }

  deinit { close(descriptor) }

  /// The operation during which the last run has ended, if an earlier one did too.
  var repeated: ApplyingOperationMarker? {
    self[.current].flatMap { self[.suspect]?.isSame(as: $0) == true ? $0 : nil }
  }

  /// Returns the furthest operation beyond a state that has failed, or at which the node has ended twice. Counter-example
  /// to the most recent one: the operator kills the looping node while it applies an old write again, and is advised to
  /// cut that off.
  func furthest(after applied: LogIndex) -> ApplyingOperationMarker? {
    [self[.fatal], repeated].compactMap { $0 }.filter { $0.entry.index > applied }
      .max { $0.isBefore($1) }
  }

  /// Whether an earlier run got past an operation, so that clients may have had replies to it and to later ones.
  func wasApplied(_ mark: ApplyingOperationMarker) -> Bool {
    self[.applied].map { mark.entry <= $0.entry } ?? false
  }

  /// Removes marks for good, so that no power failure brings back the leave to cut.
  func clear(_ slots: [MarkerKind] = MarkerKind.allCases) {
    for slot in slots { self[slot] = nil }
    _ = PlatformFileOperations.sync(descriptor)
  }

  /// The mark in a slot; nil if the slot is empty or damaged.
  subscript(slot: MarkerKind) -> ApplyingOperationMarker? {
    get { try? ApplyingOperationMarker(decoding: contents(ofSlot: slot.rawValue) ?? []) }
    set { _ = write(newValue?.encoded() ?? [], inSlot: slot.rawValue) }
  }

  /// Returns nil beyond the end of the file, and no bytes for a damaged slot.
  private func contents(ofSlot number: Int) -> Bytes? {
    var bytes = Bytes(repeating: 0, count: Self.slotBytes)
    guard pread(descriptor, &bytes, bytes.count, off_t(number * Self.slotBytes)) > 0 else { return nil }
    var reader = ByteReader(bytes)
    guard let body = try? reader.readBytes(), (try? reader.readUInt32()) == FastChecksum.crc32c(body) else {
      return []
    }
    return body
  }

  private func write(_ body: Bytes, inSlot number: Int) -> Bool {
    var writer = ByteWriter(capacity: body.count + 8)
    writer.write(body)
    writer.write(FastChecksum.crc32c(body))
    return pwrite(descriptor, writer.bytes, writer.count, off_t(number * Self.slotBytes)) == writer.count
  }
}

extension ApplyCrashMarkerFile: TrapSlots {
  private static let firstTrapSlot = MarkerKind.allCases.count

  /// Opens the file. If the node has ever trapped, this makes sure that no power failure changes what it reads now, because the
  /// last process may have ended before its sync.
  ///
  /// - Returns: Nil if the file has no records, and can't be opened.
  static func openForTraps(in folder: String) throws(StoreError) -> ApplyCrashMarkerFile? {
    var status = stat()
    let path = "\(folder)/\(name)"
    guard lstat(path, &status) == 0, status.st_size > firstTrapSlot * slotBytes else {
      return try? ApplyCrashMarkerFile(in: folder)
    }
    let file = try ApplyCrashMarkerFile(in: folder)
    let count = (Int(status.st_size) + slotBytes - 1) / slotBytes - firstTrapSlot
    guard file.readTraps().count == count else { throw .file(path, cannotBe: "read") }
    guard PlatformFileOperations.sync(file.descriptor) == 0 else { throw .file(path, cannotBe: "synced") }
    try VolumeDirectory.syncDirectory(folder)
    return file
  }

  func readTraps() -> [Bytes] {
    var slots: [Bytes] = []
    while let next = contents(ofSlot: Self.firstTrapSlot + slots.count) { slots.append(next) }
    return slots
  }

  func writeTrap(_ bytes: Bytes, in slot: Int) -> Bool {
    write(bytes, inSlot: Self.firstTrapSlot + slot) && PlatformFileOperations.sync(descriptor) == 0
  }
}
