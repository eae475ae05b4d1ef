import RaftCore
import RaftKV
import RaftServer
import RaftTwin

/// The requests of an HTTP client, with a state machine behind those for keys.
struct HTTPFuzzTarget: FuzzTarget {
  static var ownSeeds: [Bytes] { [] }

  /// A request with its body, or the error that has ended the connection.
  private struct Parsed {
    var request: HTTPRequest?
    var parts: [Bytes] = []
    var error: HTTPRequestError?

    var summary: [Bytes] {
      [
        Bytes(request?.encodedPath ?? []), Bytes(parts.joined()),
        Bytes("\(error?.status.rawValue ?? 0)".utf8),
      ]
    }
  }

  private var machine = KeyValueMachine()
  private var revision: UInt64 = 0

  init() {}

  mutating func take(_ pieces: [Bytes]) throws(FuzzFailure) {
    let requests = try Self.parse(pieces)
    guard requests.map(\.summary) == (try Self.parse([Bytes(pieces.joined())])).map(\.summary) else {
      throw FuzzFailure(reason: "the requests depend on how their bytes are split")
    }
    for parsed in requests {
      guard let request = parsed.request, let route = KeyRoute.route(of: request) else { continue }
      _ = (request.crossSiteRefusal(allowsLinks: true), request.isAddressed(toOneOf: ["node.example.com:1"]))
      guard var reader = try? KeyRequestReader(request, route, options: JSONProtocolOptions()),
        parsed.parts.allSatisfy({ (try? reader.append($0)) != nil }),
        let exchange = try? reader.finish(options: JSONProtocolOptions())
      else { continue }
      try run(exchange)
    }
  }

  private static func parse(_ pieces: [Bytes]) throws(FuzzFailure) -> [Parsed] {
    var (parser, requests) = (HTTPParser(), [Parsed]())
    for piece in pieces {
      parser.append(piece)
      do throws(HTTPRequestError) {
        while true {
          if parser.isInBody { requests[requests.count - 1].parts.append(try parser.takeBody()) }
          guard !parser.isInBody, let request = try parser.next() else { break }
          requests.append(Parsed(request: request))
        }
      } catch {
        return requests.dropLast(parser.isInBody ? 1 : 0) + [Parsed(error: error)]
      }
      guard parser.heldBytes < HTTPParser.headBytesMax else {
        throw FuzzFailure(reason: "it holds \(parser.heldBytes) bytes")
      }
    }
    return requests
  }

  private mutating func run(_ exchange: consuming KeyExchange) throws(FuzzFailure) {
    var step: KeyExchange.Step? = .run(exchange.firstOperation)
    for _ in 0..<2 {
      guard case .run(let operation) = step, let answer = answer(to: operation) else { return }
      step = exchange.step(after: answer) { nil }
    }
    if case .run = step {
      throw FuzzFailure(reason: "it takes a third operation, although nothing else writes")
    }
  }

  private mutating func answer(to operation: ClientOperation) -> ClientAnswer? {
    switch operation {
    case .write(let command):
      revision += 1
      return .written(.success(machine.apply(command, at: ApplyContext(revision: revision, time: revision))))
    case .read(let query), .readStale(let query): return .read(.success(machine.read(query)))
    default: return nil
    }
  }
}
