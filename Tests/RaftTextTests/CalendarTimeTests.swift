import Foundation
import RaftCore
import RaftText
import Testing

@Suite("Dates and zones")
struct CalendarTimeTests {
  @Test("a time is written as the C library writes it, and is read back in each form")
  func times() {
    var random = RandomSource(seed: 1)
    for _ in 0..<500 {
      var (seconds, date) = (Int.random(in: -30_000_000_000..<253_402_000_000, using: &random), tm())
      gmtime_r(&seconds, &date)
      var buffer = [CChar](repeating: 0, count: 32)
      let length = strftime(&buffer, 32, "%Y-%m-%dT%H:%M:%SZ", &date)
      let text = String(decoding: buffer.prefix(length).map { UInt8($0) }, as: UTF8.self)
      let time = CalendarTime(seconds: seconds)
      #expect(time.text() == text)
      let since2001 = Double(seconds - 978_307_200) + 0.25
      #expect(RFC3339DateText.text(since2001) == time.text(decimals: "250"))
      let shifted = "\(CalendarTime(seconds: seconds + 5_400).text(decimals: "25").dropLast())+01:30"
      #expect(RFC3339DateText.seconds(shifted) == since2001)
      let from1970 = seconds < 0 ? nil : time
      #expect(CalendarTime(compact: time.compact) == from1970)
      #expect(CalendarTime(spelled: shifted) == from1970)
    }
  }

  /// Version 0.9 has written these texts. Its calendar is the Gregorian one also before 1582, as ISO 8601 demands.
  @Test(
    "a stored date keeps its text and its meaning",
    arguments: [
      (-63_114_076_800, "0000-12-30T00:00:00Z"), (-13_278_307_200, "1580-03-24T21:20:00Z"),
      (791_539_200.042, "2026-01-31T08:00:00.042Z"), (791_539_200.1234567, "2026-01-31T08:00:00.123456717Z"),
      (63_113_904_000, "4001-01-01T00:00:00Z"), (252_423_993_599, "9999-12-31T23:59:59Z"),
    ] as [(Double, String)])
  func stored(seconds: Double, text: String) {
    #expect(RFC3339DateText.text(seconds) == text)
    #expect(RFC3339DateText.seconds(text) == seconds)
  }

  @Test("a leap second is read, and no other excess carries over")
  func excess() {
    #expect(RFC3339DateText.seconds("2016-12-31T23:59:60Z") == 504_921_600)
    for text in [
      "2001-02-29T00:00:00Z", "2001-01-01T25:00:00Z", "2001-01-01T00:00:99Z", "2001-01-01T00:00:00Zjunk",
      "1500-02-29T00:00:00Z", "2001-1-001T00:00:00Z",
    ] {
      #expect(RFC3339DateText.seconds(text) == nil, "\(text)")
    }
  }

  @Test("times end with the years that have four digits")
  func limits() {
    #expect(CalendarTime(seconds: Int.min).text() == "0000-01-01T00:00:00Z")
    #expect(CalendarTime.text(milliseconds: .max) == "9999-12-31T23:59:59.615Z")
    for seconds in [Double.nan, .infinity, 1e12, -1e11] { #expect(RFC3339DateText.text(seconds) == nil) }
    for text in ["21000229T000000Z", "20260001T000000Z", "20260101T000060Z", "########T######Z", ""] {
      #expect(CalendarTime(compact: text) == nil)
    }
  }

  @Test("a zone has one meaning, or is rejected")
  func zones() {
    let valid: [(Substring, Int)] = [
      ("Z", 0), (" gmt", 0), ("+1:30", 5_400), ("-0530", -19_800), ("UTC +2", 7_200),
    ]
    for (text, offset) in valid { #expect(CalendarTime.offset(ofZone: text) == offset) }
    for text in ["", "+", "CET", "+24", "+1:60", "+-1", "+1:", "+1:2:3", "zz", "+99999999999999999999"] {
      #expect(CalendarTime.offset(ofZone: text[...]) == nil)
    }
  }
}
