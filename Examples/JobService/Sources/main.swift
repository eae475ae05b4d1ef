// A queue of delayed jobs. Three replicas keep and run them, and any number of web servers are their clients.
//
//   swift run JobService replica data-1 127.0.0.1:5001 127.0.0.1:5002 127.0.0.1:5003   # and likewise the other two
//   swift run JobService web 8001 127.0.0.1:5001 127.0.0.1:5002 127.0.0.1:5003
//   curl -H 'Idempotency-Key: 1' -d '{"text":"hello","delay":5000}' 127.0.0.1:8001/jobs

import Foundation
import Hummingbird
import Logging
import RaftService
import ServiceLifecycle

/// Runs a call for an HTTP request. A shutdown ends it at once, even if it waits for a majority.
func serve<Value: Sendable>(_ call: @escaping @Sendable () async throws -> Value) async throws -> Value {
  do { return try await cancelWhenGracefulShutdown(call) } catch let error as ReplicaError {
    throw HTTPError(error.mayHaveRun ? .gatewayTimeout : .serviceUnavailable, message: "\(error)")
  } catch let error as IdempotencyKeyError {
    throw HTTPError(error == .tooManyKeys ? .serviceUnavailable : .unprocessableContent, message: "\(error)")
  }
}

let (arguments, logger) = (CommandLine.arguments, Logger(label: "jobs"))
let addresses = Array(arguments.dropFirst(3))
let services: [any Service]
if arguments.count > 3, arguments[1] == "replica" {
  var options = ReplicaOptions()
  options.servesOperators = true
  options.servesClients = true
  let replica = try await Replica.start(
    Queue(), at: addresses[0], peers: addresses, store: .folder(arguments[2]), options: options,
    logger: logger)
  let worker = replica.deliver(\.started) { [logger] batch in
    for entry in batch { logger.info("event \(entry.id) runs \(entry.event)") }
  }
  services = [replica, worker]
} else if arguments.count > 3, arguments[1] == "web", let port = Int(arguments[2]) {
  let queue = try await ReplicaClient<Queue>(addresses)
  let router = Router()
  router.post("jobs") { request, context in
    let submit = try await request.decode(as: Submit.self, context: context)
    let key = request.headers.first { $0.name.canonicalName == "idempotency-key" }?.value
    return try await serve { ["job": try await queue.propose(submit, idempotencyKey: key)] }
  }
  router.get("jobs") { _, _ in try await serve { ["waiting": try await queue.read(Waiting())] } }
  services = [queue, Application(router: router, configuration: .init(address: .hostname(port: port)))]
} else {
  print("usage: JobService replica FOLDER OWN-ADDRESS [PEER ...] | web HTTP-PORT REPLICA ...")
  exit(64)
}
try await ServiceGroup(services: services, gracefulShutdownSignals: [.sigterm, .sigint], logger: logger).run()
