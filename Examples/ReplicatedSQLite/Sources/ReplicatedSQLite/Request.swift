import Foundation
import RaftServer
import SQLiteMachine

typealias SQLiteReplica = Replica<DurableMachine<SQLiteMachine>>

/// A line of input.
struct Request: Decodable {
  enum Operation: String, Decodable {
    case execute, query
    /// Opens a session. An `execute` with a session and a sequence number runs once, however often it is sent.
    case session
  }

  private struct Response: Encodable {
    var rows: [[JSON]]?
    var session: UInt64?
    var error: String?
    /// Present if the cluster failed, and not the script.
    var mayHaveRun: Bool?
  }

  let op: Operation
  let sql: String?
  let arguments: [JSON]?
  let session: UInt64?
  let sequence: UInt64?

  static func answer(_ line: String, on replica: SQLiteReplica) async -> Data {
    var response = Response()
    do {
      response = try await JSONDecoder().decode(Request.self, from: Data(line.utf8)).run(on: replica)
    } catch {
      (response.error, response.mayHaveRun) = ("\(error)", (error as? ReplicaError)?.mayHaveRun)
    }
    return (try? JSONEncoder().encode(response)) ?? Data()
  }

  private func run(on replica: SQLiteReplica) async throws -> Response {
    guard (session == nil) == (sequence == nil) else {
      return Response(error: "give both session and sequence")
    }
    try await replica.ready()
    let script = Script(sql ?? "", arguments?.map(\.value) ?? [])
    let reply: Reply
    switch op {
    case .session: return Response(session: try await replica.openSession().id)
    case .query: reply = try await replica.read(script)
    case .execute:
      let stamp = SessionStamp(
        session: session ?? 0, sequence: sequence ?? 0, lowestUnacknowledged: sequence ?? 0)
      reply = try await withCheckedThrowingContinuation { done in
        replica.loop.async { replica.propose(script, once: stamp, within: nil) { done.resume(with: $0) } }
      }
    }
    return Response(rows: reply.rows.map { $0.map { JSON($0) } }, error: reply.error)
  }
}

/// A value as JSON. A blob is a list of bytes.
struct JSON: Codable {
  let value: Value

  init(_ value: Value) { self.value = value }

  init(from decoder: any Decoder) throws {
    let json = try decoder.singleValueContainer()
    if json.decodeNil() {
      value = .null
    } else if let text = try? json.decode(String.self) {
      value = .text(Bytes(text.utf8))
    } else if let number = try? json.decode(Int.self) {
      value = .integer(number)
    } else if let number = try? json.decode(Double.self) {
      value = .real(number)
    } else {
      value = .blob(try json.decode(Bytes.self))
    }
  }

  func encode(to encoder: any Encoder) throws {
    var json = encoder.singleValueContainer()
    switch value {
    case .null: try json.encodeNil()
    case .integer(let number): try json.encode(number)
    case .real(let number): try number.isFinite ? json.encode(number) : json.encode("\(number)")
    case .text(let bytes): try json.encode(String(decoding: bytes, as: UTF8.self))
    case .blob(let bytes): try json.encode(bytes)
    }
  }
}
