import RaftCore
import Testing

@testable import RaftKV
@testable import RaftKVMachine

@Suite("The client port for all protocols")
struct ClientPortTests {
  @Test(
    "the first bytes determine the protocol",
    arguments: [
      ("{\"type\"", DetectedProtocol.known(.json)), ("[", .known(.json)), ("-0", .known(.resp)),
      ("# note", .known(.resp)), ("\"SET\"", .known(.resp)), ("\u{FEFF}SET", .known(.resp)),
      ("\u{FEFF}\r\n{", .known(.json)), ("\u{FEFF}\n", .undecided),
      ("*2\r\n", .known(.resp)), ("'SET' /a HTTP/1.1\r\n", .known(.http)), ("'SET' a 1\n", .known(.resp)),
      ("ping", .undecided), ("ping\n", .known(.resp)), ("SET /config/db HTTP/1.1\r\n", .known(.http)),
      ("GET key\r\n", .known(.resp)), ("GET / HTTP/1.1\r\n", .known(.http)),
      ("HEAD / HTTP/1.0\r\n", .known(.http)), ("GET /", .undecided), ("H", .undecided), ("", .undecided),
      (" ", .undecided), ("\r\n", .undecided), ("é", .known(.resp)),
    ])
  func languages(text: String, language: DetectedProtocol) {
    #expect(DetectedProtocol(of: Bytes(text.utf8)) == language)
  }

  @Test(
    "the clients' limit follows the budget that the port is given, not the memory of this machine",
    arguments: [(Int.max, 256 << 20), (512 << 20, 512 << 20)])
  func budget(bytes: Int, expected: Int) throws {
    #expect(try ClientPort(JSONProtocolOptions(), budgetBytes: bytes).context.memory.bytesMax == expected)
  }

  @Test("a client gets the connection limit error in its own protocol")
  func refusals() {
    func told(_ refusal: ClientRefusalReason, _ client: ClientProtocol) -> String {
      let text =
        switch client {
        case .json: RequestRefusal(closing: refusal).line
        case .resp: RESPWriter.encoded(closing: refusal)
        case .http:
          HTTPResponse(closing: refusal).encoded(
            withoutBody: false, isLast: true, date: HTTPDate(milliseconds: 0))
        }
      return String(decoding: text, as: UTF8.self)
    }
    #expect(told(.tooManyClients, .resp) == "-ERR max number of clients reached\r\n")
    for refusal in [ClientRefusalReason.tooManyClients, .plainText, .memory] {
      #expect(told(refusal, .json).hasPrefix(#"{"type":"error","data":false,"error":{"code":""#))
      #expect(told(refusal, .json).hasSuffix("}\n"))
      #expect(told(refusal, .resp).hasPrefix("-ERR "))
      #expect(told(refusal, .http).contains("\r\nConnection: close\r\n"))
    }
    #expect(told(.plainText, .http).hasPrefix("HTTP/1.1 403 "))
  }
}
