import Testing

@testable import RaftOperator

@Suite("Moments as people type them")
struct TimeArgumentTests {
  @Test("a time has one meaning, or is refused")
  func times() {
    // 2026-03-01T12:00:00Z
    let now = 1_772_366_400_000
    let cases: [(String, Int?)] = [
      ("2026-03-01T12:00:00.042Z", 42), ("2026-03-01 13:00+01:00", 0), ("2026-3-1 6:30 -0530", 0),
      ("11:59:30 UTC", -30_000), ("13:00z", -82_800_000), ("Yesterday 12pm utc", -86_400_000),
      ("today 1:00 pm UTC+2", -3_600_000), ("10m ago", -600_000), ("2 hours ago", -7_200_000),
      ("1772366401", 1_000), ("@1772366401", 1_000), ("now", 0), ("20260301T120001Z", 1_000),
      ("c1/20260301T120001Z-17.snapshot", 1_000), ("Sun Mar  1 12:00:01 UTC 2026", 1_000),
      ("Sun Mar  1 01:00:01 PM CET 2026", 1_000), ("Sun 01 Mar 2026 07:00:01 AM EST", 1_000),
      ("Sun  1 Mar 09:00:01 -03 2026", 1_000), ("Sun, 01 Mar 2026 17:30:01 +0530", 1_000),
      ("2026-03-01T12:00:01,500000000+00:00", 1_500), ("Mon Feb 30 12:00:00 UTC 2026", nil),
      ("Sun 2026-03-01 12:00:01 UTC", 1_000), ("Mar  1 12:00:01 UTC", 1_000), ("2026/03/01 12:00:01Z", 1_000),
      ("Dec 31 12:00:00 UTC", -60 * 86_400_000), ("01/Mar/2026:13:00:01 +0100", 1_000),
      ("1772366401.5", 1_500),
      ("yesterday at 12:00 UTC", -86_400_000), ("2026-03-01 13:00:01 +0100 CET", 1_000),
      ("01/03/2026 12:00Z", nil), ("Sun 12:00 UTC", nil), ("1772366401.", nil),
      ("", nil), ("14", nil), ("24:00", nil), ("12:60", nil), ("2026-02-30 12:00Z", nil), ("12:00 XYZ", nil),
      ("12:00+", nil), ("10 ago", nil), ("1960-01-01", nil), ("2026-99999999999-1", nil),
      ("62604800000000", nil),
    ]
    for (text, offset) in cases {
      let time = try? TimeArgument(text, of: "--at", now: UInt64(now)).milliseconds
      #expect(time.map { Int($0) - now } == offset, "\(text)")
    }
  }
}
