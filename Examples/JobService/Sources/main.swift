// A queue of jobs behind HTTP, on three servers. Any of them takes a job, and only the leader works.
//
//   swift run JobService 8001 data-1 127.0.0.1:5001 127.0.0.1:5002 127.0.0.1:5003   # and likewise the other two
//   curl -H 'Idempotency-Key: 1' -d '{"text":"hello"}' 127.0.0.1:8001/jobs
//   curl 127.0.0.1:8002/jobs
//   raftnode status --ip 127.0.0.1:5001   # or open http://127.0.0.1:5001

import Foundation
import Hummingbird
import Logging
import RaftService
import ServiceLifecycle

/// Runs a call for an HTTP request. A shutdown ends it at once, even if it waits for a majority.
func serve<Value: Sendable>(_ call: @escaping @Sendable () async throws -> Value) async throws -> Value {
  do {
    return try await cancelWhenGracefulShutdown(call)
  } catch let error as ReplicaError {
    throw HTTPError(error.mayHaveRun ? .gatewayTimeout : .serviceUnavailable, message: "\(error)")
  } catch let error as IdempotencyKeyError {
    throw HTTPError(error == .tooManyKeys ? .serviceUnavailable : .unprocessableContent, message: "\(error)")
  }
}

let arguments = CommandLine.arguments
guard arguments.count >= 4, let port = Int(arguments[1]) else {
  print("usage: JobService HTTP-PORT FOLDER OWN-ADDRESS [PEER-ADDRESS ...]")
  exit(64)
}
let (folder, me, all) = (arguments[2], arguments[3], Array(arguments[3...]))
let logger = Logger(label: "jobs")

var options = ReplicaOptions()
options.servesOperators = true
let replica = try await Replica.start(
  Queue(), at: me, peers: all, store: .folder(folder), options: options, logger: logger)

let router = Router()
router.post("jobs") { [replica] request, context in
  let submit = try await request.decode(as: Submit.self, context: context)
  let key = request.headers.first { $0.name.canonicalName == "idempotency-key" }?.value
  return try await serve { ["job": try await replica.propose(submit, idempotencyKey: key)] }
}
router.get("jobs") { [replica] _, _ in
  try await serve { try await replica.read { ["jobs": $0.jobs, "results": $0.results] } }
}
let app = Application(router: router, configuration: .init(address: .hostname(port: port)), logger: logger)

let services: [any Service] = [replica, makeWorker(on: replica), app]
try await ServiceGroup(services: services, gracefulShutdownSignals: [.sigterm, .sigint], logger: logger).run()
