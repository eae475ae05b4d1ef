import RaftServer
import Tracing

extension CallTracing: CallTracerSource {
  package static func makeTracer() -> (any CallTracer)? {
    let tracer = InstrumentationSystem.tracer
    return tracer is NoOpTracer ? nil : DistributedTracer(tracer, InstrumentationSystem.instrument)
  }
}

/// Passes the calls of a replica or a client to swift-distributed-tracing.
private final class DistributedTracer: CallTracer {
  private let tracer: any Tracer
  private let instrument: any Instrument

  init(_ tracer: any Tracer, _ instrument: any Instrument) {
    (self.tracer, self.instrument) = (tracer, instrument)
  }

  func begin(_ operation: CallTracing.Operation, named name: String?, _ side: CallTracing.Side)
    -> any CallSpan
  {
    var context = InstrumentationContext.topLevel
    let kind: SpanKind
    switch side {
    case .local: (context, kind) = (.current ?? .topLevel, .internal)
    case .client: (context, kind) = (.current ?? .topLevel, .client)
    case .server(let headers):
      instrument.extract(headers, into: &context, using: HeaderList())
      kind = .server
    }
    let span = tracer.startSpan(
      name.map { "\(operation.rawValue) \($0)" } ?? operation.rawValue, context: context, ofKind: kind)
    span.attributes["rpc.system"] = "raftnode"
    span.attributes["rpc.method"] = operation.rawValue
    return DistributedSpan(span, instrument)
  }
}

private final class DistributedSpan: CallSpan {
  private let span: any Tracing.Span
  private let instrument: any Instrument

  init(_ span: any Tracing.Span, _ instrument: any Instrument) {
    (self.span, self.instrument) = (span, instrument)
  }

  var headers: [String] {
    var headers: [String] = []
    instrument.inject(span.context, into: &headers, using: HeaderList())
    return headers
  }

  func end(error: (any Error)?) {
    if let error {
      span.recordError(error)
      span.setStatus(SpanStatus(code: .error))
    }
    span.end()
  }
}

/// Reads and writes headers as a list with their names and values in turn.
private struct HeaderList: Injector, Extractor {
  func inject(_ value: String, forKey key: String, into headers: inout [String]) { headers += [key, value] }

  func extract(key: String, from headers: [String]) -> String? {
    stride(from: 1, to: headers.count, by: 2).first { headers[$0 - 1] == key }.map { headers[$0] }
  }
}
