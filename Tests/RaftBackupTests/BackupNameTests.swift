import RaftCore
import RaftText
import Testing

@testable import RaftBackup

@Suite("Names and locations of backups")
struct BackupNameTests {
  @Test("a name contains the cluster, time and index, and can be parsed")
  func name() throws {
    let name = BackupName(cluster: ClusterID(36), milliseconds: 1_769_846_400_999, index: 17)
    #expect(name.description == "c10/20260131T080000Z-17.snapshot")
    #expect(BackupName(name.description) == name)
    for text in [
      "", "c10", "c10/x.snapshot", "c10/20260131T080000Z-17", "c10/20260131T080000Z-017.snapshot",
      "c10/20260230T080000Z-17.snapshot", "c10/20260131T080000Z-17.snapshot/x",
      "x/20260131T080000Z-17.snapshot",
      "c10/20260131T080000Z-+7.snapshot",
    ] {
      #expect(BackupName(text) == nil, "\(text)")
    }
  }

  @Test(
    "times are converted to calendar dates",
    arguments: [
      (0, "19700101T000000Z"), (951_782_400, "20000229T000000Z"), (1_709_251_199, "20240229T235959Z"),
      (4_107_542_400, "21000301T000000Z"), (253_402_300_799, "99991231T235959Z"),
    ] as [(UInt64, String)])
  func calendar(_ seconds: UInt64, _ text: String) {
    #expect(CalendarTime(seconds: seconds).compact == text)
    #expect(CalendarTime(compact: text)?.seconds == seconds)
  }

  @Test("the backups of one cluster are listed by revision, and those of several by time")
  func order() {
    let names = [
      "c1/20300101T000000Z-900.snapshot", "c1/20260102T000000Z-901.snapshot",
      "c2/20260103T000000Z-1.snapshot",
      "c1/20260104T000000Z-902.snapshot", "c2/20260105T000000Z-2.snapshot",
    ]
    #expect(BackupName.listed(in: names.sorted() + ["c1/notes.txt"]).map(\.name) == names)
  }

  @Test("a location is a prefix in a bucket, or a folder")
  func addresses() throws {
    #expect(try BackupLocation("s3://b/p/q/") == .bucket("b", prefix: "p/q/"))
    #expect(try BackupLocation("s3://b").description == "s3://b")
    #expect(try BackupLocation("file:///mnt/backup/") == .folder("/mnt/backup"))
    for text in [
      "", "b/p", "s3://", "s3:///p", "file:///", "file://host/x", "s3://b/a b", "s3://b/../c", "s3://b/a:b",
      "http://b", "s3://b/" + String(repeating: "a", count: 1_024),
    ] {
      #expect(throws: BackupError.self, "\(text)") { try BackupLocation(text) }
    }
    let single = try #require(BackupLocation("s3://b/p/c1/20260131T080000Z-17.snapshot").splitName)
    #expect(single.place == .bucket("b", prefix: "p/c1/") && single.name == "20260131T080000Z-17.snapshot")
    #expect(try BackupLocation("s3://b/p").splitName == nil)
  }
}
