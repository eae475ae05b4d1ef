import RaftCore
import RaftStore
import Testing

@testable import RaftBackup

/// A bucket that forbids overwriting.
private final class Bucket: BackupStore {
  static let cluster = ClusterID(1)

  var objects: [String: Bytes] = [:]
  /// Whether each write ends as if its reply was lost, and the repeated request refused.
  var losesReplies = false
  /// The objects in an archive storage class.
  var cold: Set<String> = []
  var (writes, reads) = (0, 0)

  func put(_ content: UnsafeRawBufferPointer, as name: String) throws(BackupError) {
    writes += 1
    guard objects[name] == nil else { throw BackupError("it exists", status: 403) }
    objects[name] = Bytes(content)
    if losesReplies { throw BackupError("it exists", status: 403) }
  }

  func begin(_ name: String) throws(BackupError) -> any BackupObjectWriter {
    throw BackupError("it is too large")
  }
  func length(of name: String) -> UInt64? { objects[name].map { UInt64($0.count) } }
  func names(below folder: String) -> [String] { objects.keys.filter { $0.hasPrefix(folder) }.sorted() }
  func delete(_ name: String) { objects[name] = nil }
  func removeRemains(in folder: String, at now: UInt64) {}

  func read(_ name: String, _ take: (Bytes, UInt64?) throws(BackupError) -> Void) throws(BackupError) {
    reads += 1
    if cold.contains(name) { throw BackupError("it is archived", code: "InvalidObjectState", status: 403) }
    guard let content = objects[name] else { throw BackupError("it is missing", status: 404) }
    try take(content, nil)
  }

  /// Stores a backup whose entry and time of the log are both `index`.
  @discardableResult
  func backUp(_ index: UInt64, named seconds: UInt64? = nil, of cluster: ClusterID = Bucket.cluster) throws
    -> BackupName
  {
    let last = EntryID(term: Term(1), index: LogIndex(index))
    var (writer, fingerprint) = (ByteWriter(), SnapshotFingerprint())
    writer.write(8 as UInt8)
    last.encode(into: &writer)
    for _ in 0..<10 { writer.write(index) }
    let bytes = writer.bytes
    fingerprint.add(bytes)
    let name = BackupName(cluster: cluster, milliseconds: (seconds ?? index) * 1_000, index: index)
    let head = SnapshotFile.Head(
      last: last, cluster: cluster, bytes: UInt64(bytes.count), fingerprint: fingerprint.value, takenAt: 0)
    _ = try BackupUpload(name, head).perform(in: self, next: { _ in bytes }, confirm: {})
    return name
  }

  func log(_ range: ClosedRange<UInt64>) throws {
    let entries = range.map {
      Entry<Bytes>(id: EntryID(term: Term(1), index: LogIndex($0)), content: .payload([1]), bytes: 1)
    }
    try ArchiveSegment.put(entries, of: Self.cluster, in: self)
  }

  /// Makes backups under a schedule of three, one every 100 seconds. Returns those that remain.
  func rotate(_ times: [UInt64], restorableFrom: UInt64? = nil) throws -> [UInt64] {
    var promise = BackupRetention.KeptObjects(keeping: 3, every: 100)
    promise.restorableFrom = restorableFrom
    for time in times {
      try BackupRetention(in: self, after: backUp(time)).surplus(under: promise).names.forEach(delete)
    }
    return ArchiveListing(names(below: ""), in: "c1/").backups.map(\.index)
  }
}

@Suite("The objects at a destination")
struct DestinationTests {
  private let bucket = Bucket()

  @Test("regular backups rotate with their log, and those of other clusters stay")
  func regular() throws {
    let other = try bucket.backUp(1, of: ClusterID(36))
    try bucket.backUp(50, named: 1_000_000)
    for first in [101, 201, 301, 401] as [UInt64] { try bucket.log(first...first + 99) }
    #expect(try bucket.rotate([100, 200, 300, 400, 500]) == [300, 400, 500])
    #expect(ArchiveListing(bucket.names(below: ""), in: "c1/").pieces.map(\.first) == [301, 401])
    #expect(bucket.objects[other.description] != nil)
    #expect(try bucket.rotate([150]) == [150, 300, 400, 500], "a slow upload deletes no later one")
  }

  @Test("behind backups in an archive storage class, the log rotates up to the first readable one")
  func cold() throws {
    for first in [101, 201, 301, 401] as [UInt64] { try bucket.log(first...first + 99) }
    for index in [100, 200, 300] as [UInt64] { bucket.cold.insert(try bucket.backUp(index).description) }
    try bucket.backUp(400)
    #expect(try bucket.rotate([500]) == [300, 400, 500])
    #expect(ArchiveListing(bucket.names(below: ""), in: "c1/").pieces.map(\.first) == [401])
  }

  @Test("extra backups neither shorten the time that is kept, nor pile up", arguments: [false, true])
  func extra(storesLog: Bool) throws {
    if storesLog { try bucket.log(101...400) }
    let left = try bucket.rotate([100, 200] + Array(300...330), restorableFrom: storesLog ? 100 : nil)
    #expect(left == [100, 200, 300, 328, 329, 330])
  }

  @Test("a backup after a gap in the log stays until its time is over")
  func forced() throws {
    let forced: [UInt64] = [310, 320, 330, 340, 350]
    for index in forced { try bucket.log(index...index + 5) }
    #expect(try bucket.rotate([100, 200, 300] + forced, restorableFrom: 0) == [100, 200, 300] + forced)
    #expect(try bucket.rotate([450, 550, 650], restorableFrom: 350) == [450, 550, 650])
  }

  @Test(
    "an archive has an end marker from its beginning, which then hides no loss", arguments: [false, true])
  func beginning(isLate: Bool) throws {
    try bucket.backUp(100)
    if !isLate {
      try LogArchive.markBeginning(after: 90, in: "c1", of: bucket)
      let empty = try LogArchive(in: bucket)
      #expect(try empty.hasSegments && empty.entries(after: 100, of: Bucket.cluster).isEmpty)
    }
    try bucket.log(91...110)
    try LogArchive.markBeginning(after: 90, in: "c1", of: bucket)
    #expect(ArchiveListing(bucket.names(below: ""), in: "c1/").ends.map(\.last) == [110])
  }

  @Test("a first marker that no segment has replaced hides no loss")
  func earlyBeginning() throws {
    try bucket.backUp(100)
    try LogArchive.markBeginning(after: 80, in: "c1", of: bucket)
    for range in [91...110, 111...120] as [ClosedRange<UInt64>] { try bucket.log(range) }
    for name in ["c1/000000000111-000000000120.log", "c1/000000000120.end.log"] { bucket.delete(name) }
    #expect(throws: BackupError.self) { try LogArchive(in: bucket).entries(after: 110, of: Bucket.cluster) }
  }

  @Test("the mark of version 0.5 goes with the next rotation, and then hides no loss")
  func oldMark() throws {
    try bucket.log(101...410)
    bucket.objects["c1/end.log"] = Bytes(ArchiveSegment(folder: "", first: 101, last: 410).description.utf8)
    try bucket.log(411...520)
    #expect(try bucket.rotate([100, 200, 300, 400]).count == 3 && bucket.objects["c1/end.log"] == nil)
    try bucket.log(521...530)
    let promise = BackupRetention.KeptObjects(keeping: 3, every: 100)
    try BackupRetention(in: bucket, after: bucket.backUp(500)).surplus(under: promise).names.forEach(
      bucket.delete)
    #expect(try LogArchive(in: bucket).entries(after: 530, of: Bucket.cluster).isEmpty)
    for name in bucket.names(below: "") where name.contains("530.") { bucket.delete(name) }
    #expect(throws: BackupError.self) { try LogArchive(in: bucket).entries(after: 520, of: Bucket.cluster) }
  }

  @Test("each object is written once, even if an attempt is repeated", arguments: [false, true])
  func once(losesReplies: Bool) throws {
    bucket.losesReplies = losesReplies
    for _ in 0..<2 { try bucket.backUp(10) }
    for range in [11...20, 11...20, 21...30] as [ClosedRange<UInt64>] { try bucket.log(range) }
    #expect(bucket.writes == 5 && bucket.objects.count == 4)
    #expect(try LogArchive(in: bucket).entries(after: 30, of: Bucket.cluster).isEmpty)
  }

  @Test(
    "a check finds each missing or damaged object, and the moments that remain", arguments: [false, true])
  func losses(isDamaged: Bool) throws {
    let (first, last) = (try bucket.backUp(10).description, try bucket.backUp(20).description)
    for range in [11...20, 21...25, 26...30] as [ClosedRange<UInt64>] { try bucket.log(range) }
    let (whole, pieces) = (
      bucket.objects, ArchiveListing(bucket.names(below: ""), in: "c1/").pieces.map(\.description)
    )
    var claim = RestorabilityScan.ReportedBackupProgress(backup: last)
    (claim.stored, claim.from) = (30, 10)
    let survey = RestorabilityScan(of: Bucket.cluster)
    let cases: [(String, UInt64)] = [
      (first, 20), (last, isDamaged ? 0 : 10), (pieces[0], 20), (pieces[1], 0), (pieces[2], 0),
    ]
    for (name, from) in cases {
      if isDamaged { bucket.objects[name]?[60] ^= 1 } else { bucket.delete(name) }
      let finding = try survey.check(claim, in: bucket, isFull: true)
      #expect(
        finding.from == from && !finding.failure.isEmpty && finding.needsBackup == (from != 20), "\(name)")
      #expect(finding.damaged == (isDamaged ? name : ""))
      bucket.objects = whole
      let mended = try survey.check(claim, in: bucket, isFull: true)
      #expect(mended.from == 10 && mended.failure.isEmpty)
    }
  }

  @Test("a check reads few objects, and reaches all of them in turn")
  func bounded() throws {
    var claim = RestorabilityScan.ReportedBackupProgress(backup: try bucket.backUp(10).description)
    for index in 11...110 as ClosedRange<UInt64> { try bucket.log(index...index) }
    (claim.stored, claim.checked) = (110, 110)
    let name = ArchiveSegment(folder: "c1/", first: 100, last: 100).description
    bucket.objects[name]?[20] ^= 1
    let survey = RestorabilityScan(of: Bucket.cluster)
    for _ in 0..<5 {
      bucket.reads = 0
      #expect(try survey.check(claim, in: bucket, isFull: true).from == 10 && bucket.reads <= 18)
    }
    claim.former = try survey.check(claim, in: bucket, isFull: true)
    #expect(try RestorabilityScan(of: Bucket.cluster).check(claim, in: bucket, isFull: true).damaged == name)
  }
}
