import Foundation
import RaftCore
import RaftTestSupport
import Testing

@testable import RaftKV
@testable import RaftKVClient

@Suite("Conventional JSON", .realTime, .timeLimit(.minutes(2)))
struct ConventionalJSONTests {
  private struct Order: Codable, Equatable {
    var at: Date? = Date(timeIntervalSinceReferenceDate: 86_400.25)
    var data = [Data([1, 2, 255]), Data()]
    var link = URL(string: "a:b")
    var prices = ["tea": [Decimal(string: "19.99")]]
    var raw: [UInt8] = [7]
  }

  private static func text(_ value: some Encodable) throws -> String {
    String(
      decoding: try CodableJSON.text(of: CodableJSON.tree(of: value), isConventional: true), as: UTF8.self)
  }

  private static func read<Value: Decodable>(_ type: Value.Type, _ text: String) -> Value? {
    try? CodableJSON.decode(type, from: Bytes(text.utf8), isConventional: true)
  }

  @Test("the option decides what a store writes, and both forms are read with it", arguments: [false, true])
  func forms(isOn: Bool) async throws {
    let new =
      #"{"at":"2001-01-02T00:00:00.250Z","data":["AQL/",""],"link":"a:b","prices":{"tea":[19.99]},"raw":[7]}"#
    let old = """
      {"at":86400.25,"data":[[1,2,255],[]],"link":{"relative":"a:b"},"prices":{"tea":[{"exponent":-2,\
      "isCompact":true,"isNegative":false,"length":1,"mantissa":[1999,0,0,0,0,0,0,0]}]},"raw":[7]}
      """
    var options = KeyValueStore.Options.patient
    options.usesConventionalJSON = isOn
    try await withStore(.client, options: options) { store, _ in
      let watch = try await store.watch("k", as: Order.self).started()
      try await store.apply([.put(Order(), for: "k")])
      #expect(try await store.run("GET k") == .bulk(isOn ? new : old))
      try await store.run("SET old \(old)")
      let found: [Order?] = try await [
        store.get("k", as: Order.self), store.get("old", as: Order.self),
        store.update("k", as: Order.self) { $0 },
        store.scan(as: Order.self).collected()[0].value, watch.collected(1)[0].value,
      ]
      #expect(found.allSatisfy { $0 == Order() })
    }
  }

  /// The URL and the NaN have no conventional form, so one value has both kinds of form.
  @Test("a stored value keeps its text and its meaning")
  func stored() throws {
    struct Edges: Codable {
      var at = Date.distantPast
      var link = URL(string: "b", relativeTo: URL(string: "http://a/"))
      var nothing = Decimal.nan
      var price = Decimal(string: "-0.000000000012345678901234567890123456789")
    }
    let text = """
      {"at":"0000-12-30T00:00:00Z","link":{"base":{"relative":"http://a/"},"relative":"b"},"nothing":{"exponent":0,"isCompact":false,\
      "isNegative":true,"length":0,"mantissa":[0,0,0,0,0,0,0,0]},"price":-0.000000000012345678901234567890123456789}
      """
    #expect(try Self.text(Edges()) == text)
    let found = try #require(Self.read(Edges.self, text))
    #expect(found.at == Edges().at && found.price == Edges().price && found.nothing.isNaN)
    #expect(found.link?.absoluteString == "http://a/b")
  }

  @Test("dates and decimals have Foundation's text, and come back equal")
  func roundTrips() throws {
    for step in 0..<300 as Range<UInt64> {
      let number = Int64(truncatingIfNeeded: step &* 0x9E37_79B9_7F4A_7C15)
      let whole = Date(timeIntervalSince1970: Double(number % 10_000_000_000))
      let decimal = Decimal(string: "\(number).\(number.magnitude % 1_000_000_007)e\(number % 90)") ?? 0
      let texts = [try Self.text(whole), try Self.text(decimal)]
      #expect(texts == ["\"\(whole.ISO8601Format())\"", "\(decimal)"])
      let dates = [
        whole, Date(timeIntervalSince1970: 2e9 + Double(number) / 1e11), .distantPast, whole + 1e13,
      ]
      let decimals = [decimal, .greatestFiniteMagnitude]
      #expect(Self.read([Date].self, try Self.text(dates)) == dates)
      #expect(Self.read([Decimal].self, try Self.text(decimals)) == decimals)
    }
  }

  @Test("the forms of other writers are read, and invalid ones aren't")
  func reading() {
    let dates: [(String, Double?)] = [
      ("2001-01-01T01:30:00+01:30", 0), ("2000-12-31 23:00:00.5-0100", 0.5), ("2001-02-29T00:00:00Z", nil),
      ("2001-01-01T00:00:00", nil), ("2001-01-01T00:00:00.Z", nil), ("2001-13-01T00:00:00Z", nil), ("", nil),
    ]
    for (text, seconds) in dates {
      #expect(Self.read(Date.self, "\"\(text)\"")?.timeIntervalSinceReferenceDate == seconds, "\(text)")
    }
    let decimals: [(String, Decimal?)] = [
      ("1.5E+2", 150), ("-0.0", 0), (#""-7""#, -7), ("1e400", nil), (#""""#, nil), (#""1.2.3""#, nil),
    ]
    for (text, value) in decimals { #expect(Self.read(Decimal.self, text) == value, "\(text)") }
    let digits = "1" + String(repeating: "0", count: 130)
    let smallest = "0." + String(repeating: "0", count: 127) + "1"
    let extremes: [(String, String?)] = [
      (digits, digits), ("1e130", digits), ("-0.01E+132", "-" + digits), ("10e-129", smallest),
      ("0e200", "0"),
      ("4e165", nil), ("1e166", nil), ("1e-129", nil), ("1e2000000000", nil),
    ]
    for (text, plain) in extremes { #expect(Self.read(Decimal.self, text)?.description == plain, "\(text)") }
    let ones = "0." + String(repeating: "1", count: 130)
    #expect(Self.read(Decimal.self, ones)?.description.hasPrefix(String(ones.prefix(38))) == true)
    #expect(Self.read(Data.self, #""A*==""#) == nil)
  }
}
