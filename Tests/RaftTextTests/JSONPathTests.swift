import RaftCore
import Testing

@testable import RaftJSON

@Suite("Paths in documents")
struct JSONPathTests {
  private func select(_ path: String, in json: String, unitsMax: Int = .max) throws -> String {
    var (work, output) = (JSONWork(unitsMax: unitsMax), Bytes())
    let text = try JSONText(stored: Bytes(json.utf8), &work)
    try text.write(list: text.select(JSONPath(Bytes(path.utf8), &work), &work), to: &output, &work)
    return String(decoding: output, as: UTF8.self)
  }

  @Test(
    "select as in Redis",
    arguments: [
      ("a[1].b", "[2.50]"), (".a[-1]", #"["]\""]"#), ("$.a[-9]", "[1]"), ("$..b", "[true,2.50]"),
      ("..b", "[true,2.50]"),
      ("$.a[0,0,7]", "[1,1]"), ("$.a[::2]", #"[1,"]\""]"#), ("$.a[99999999999999999999:]", "[]"),
      ("$a", "[]"),
      (#"$["x y",'b']"#, "[null,true]"), ("$ .b", "[]"), ("$.a[?(@.b > 2 || @ == 1.0)]", #"[1,{"b":2.50}]"#),
      ("$.a[?@ != 1]", #"[{"b":2.50},"]\""]"#), ("$[?(@[*] == $.a[0])][0]", "[1]"),
    ])
  func selecting(path: String, expected: String) throws {
    #expect(try select(path, in: #"{"a":[1,{"b":2.50},"]\""],"b":true,"x y":null}"#) == expected)
  }

  @Test("read stored texts with white space, other escapes and repeated names")
  func storedTexts() throws {
    #expect(try select("$['a/']", in: #"{ "\u0061\/" : [ 1 ], "b": 2 }"#) == "[[1]]")
    #expect(try select("$.a", in: #"{"a":1,"a":2}"#) == "[2]")
  }

  @Test("compare long integers exactly")
  func longIntegers() throws {
    let ids = "[12345678901234567890123,12345678901234567890124,-12345678901234567890124]"
    #expect(try select("$[?(@==12345678901234567890124)]", in: ids) == "[12345678901234567890124]")
    #expect(try select("$[?(@<-12345678901234567890123)]", in: ids) == "[-12345678901234567890124]")
  }

  @Test(
    "are refused if they are malformed",
    arguments: [
      "", "$.", "$..", "$[", "$[]", "$[01]", "$[-]", "$[::0]", "$['a]", "$.a b", "$[?(@==)]", "$[?(@.a]",
      #"$["\n"]"#,
      "$[?" + String(repeating: "(", count: 40) + "@" + String(repeating: ")", count: 40) + "]",
    ]
      + ["(", "a)", "[a", "*", "a{2,1}", #"\\p{L}"#, "(?=a)", #"(a)\\1"#, "(a{999}){999}"].map {
        "$[?(@=~'\($0)')]"
      })
  func malformed(path: String) {
    let error = #expect(throws: JSONFailure.self) { try select(path, in: "[]") }
    #expect("\(String(describing: error))".contains("invalid"))
  }

  @Test(
    "match regular expressions",
    arguments: [
      ("b+c", "abbc", true), ("^b", "ab", false), ("(?i)^AB$", "aB", true), ("(?i:a)b", "AB", false),
      ("^.$", "é", true),
      ("^(a|bc){2,3}$", "abca", true), ("^(a|bc){2,3}$", "aaaa", false), (#"\bx\d\b"#, "a x1.", true),
      ("", "", true),
      (#"[^\w[:space:]-]"#, "a -_", false), ("(?m)^b$", "a\nb", true), ("a.b", "a\nb", false),
      ("(a*)*b", "aaa", false),
      (#"^\x{e9}\.[]a]$"#, "é.]", true),
      ("(?i)^[x-zb-da-c]+$", "aDzY", true), ("[x-zb-da-c]", "ew{", false),
    ])
  func expressions(pattern: String, text: String, isFound: Bool) throws {
    var work = JSONWork()
    #expect(try RegularExpression(Bytes(pattern.utf8), &work).isFound(in: Bytes(text.utf8), &work) == isFound)
  }

  @Test("stop at the budget, and a pattern that makes others backtrack stays within it")
  func budget() throws {
    let deep = String(repeating: "[", count: 100) + String(repeating: "]", count: 100)
    #expect(throws: JSONFailure.tooMuchWork) { try select("$..*..*..*..*..*", in: deep, unitsMax: 4 << 20) }
    let letters = "[\"" + String(repeating: "a", count: 1_000) + "!\"]"
    #expect(try select("$[?(@=~'^(a+)+$')]", in: letters, unitsMax: 4 << 20) == "[]")
  }

  @Test(
    "write doubles as Redis does",
    arguments: [
      (3.0, "3.0"), (-0.0, "-0.0"), (0.1 + 0.2, "0.30000000000000004"), (1e15, "1000000000000000.0"),
      (1e16, "1e16"),
      (0.00001, "0.00001"), (-1.5e-7, "-1.5e-7"), (1e23, "1e23"), (Double.leastNonzeroMagnitude, "5e-324"),
      (123.456, "123.456"),
    ])
  func doubles(number: Double, text: String) { #expect(JSONNumber(number).text == Bytes(text.utf8)) }

  @Test("read the typed arrays of Redis's CBOR")
  func typedArrays() throws {
    var work = JSONWork()
    let bytes: Bytes =
      [0x86, 0x38, 0x63, 0xF9, 0x3E, 0, 0xD8, 0x4D, 0x44, 0xFE, 0xFF, 0, 1, 0xD8, 0x54, 0x42, 0xCD, 0x34]
      + [0xD8, 0x55, 0x44, 0xCD, 0xCC, 0x8C, 0x3F, 0xDA, 0, 1, 0, 0, 0x42, 0xC0, 0xBF]
    let text = String(decoding: try CBORReader.json(of: bytes, &work), as: UTF8.self)
    #expect(text == "[-100,1.5,[-2,256],[0.3],[1.1],[-1.5]]")
    var limited = JSONWork(textBytesMax: 10)
    #expect(throws: JSONFailure.tooLong) { try CBORReader.json(of: [0x62, 1, 1], &limited) }
    for count in 0..<bytes.count {
      #expect(throws: JSONFailure.self) { try CBORReader.json(of: Bytes(bytes.prefix(count)), &work) }
    }
  }
}
