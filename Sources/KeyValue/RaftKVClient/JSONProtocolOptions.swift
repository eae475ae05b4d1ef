/// The limits of the JSON protocol. Everything that a client can make grow has a limit, and the error for
/// exceeding one names it.
public struct JSONProtocolOptions: Hashable, Sendable {
  /// The maximum size of a key in bytes, as UTF-8; 1 to 1 MiB. Default 4 KiB.
  public var keyBytesMax = 4 << 10
  /// The maximum size of a namespace in bytes, as UTF-8; 7 (to fit "default") to 1 MiB. Default 1 KiB.
  public var namespaceBytesMax = 1 << 10
  /// The maximum size of a value in bytes, as compact JSON text in UTF-8; 1 to 1 GiB. Default 64 MiB.
  public var valueBytesMax = 64 << 20
  /// The maximum size of a whole request in bytes; 64 to 4 GiB. Default 128 MiB.
  public var requestBytesMax = 128 << 20
  /// The maximum nesting of arrays and objects in a request, where the request itself is level 1; 2 to
  /// 10,000. Default 128.
  public var nestingMax = 128
  /// The maximum number of fields in a request; 4 to 65,536. Default 256.
  public var fieldsMax = 256
  /// The maximum number of requests on a connection whose answers are not sent yet; 1 to 1,000,000. Default
  /// 256. Beyond the limit, the node stops reading from the connection.
  public var pipelinedRequestsMax = 256
  /// The maximum size of the waiting requests on a connection in bytes; at least 1. Default 4 MiB. Beyond the
  /// limit, the node stops reading from the connection.
  public var pipelinedBytesMax = 4 << 20
  /// The maximum size of unsent answers in bytes; at least 1. Default 1 MiB. Beyond the limit, the node
  /// writes no further answers until the client has read some.
  public var outputBytesMax = 1 << 20
  /// The maximum memory that all clients of a node can use for pending requests and unsent answers, in bytes;
  /// at least 1. Default 256 MiB. Beyond the limit, the node closes the connections that use the most.
  public var clientBytesMax = Self.defaultClientBytesMax
  package static var defaultClientBytesMax: Int { 256 << 20 }
  /// The maximum time for a request to arrive, from its first byte to its last, in milliseconds; at least 1.
  /// Default 10,000. A client that may send commands can take longer, unless the node needs its memory.
  public var receiveMillisecondsMax: UInt64 = 10_000
  /// The time for which a connection stays open after an answer, in milliseconds; at least 1. Default 1,000.
  /// It applies if only a newline keeps the connection open, and the client has never sent anything after an
  /// answer.
  public var singleUseMilliseconds: UInt64 = 1_000
  /// The maximum number of operations in a batch; 1 to 65,536. Default 1,000.
  public var batchOperationsMax = 1_000
  /// The maximum number of keys or namespaces in one answer to a scan; 1 to 65,536. Default 1,000.
  public var scanKeysMax = 1_000
  /// The size limit for the keys and values in one answer to a scan, in bytes; at least 1. Default 1 MiB.
  /// Once they reach it, the client has to continue the scan with another request.
  public var scanBytesMax = 1 << 20
  /// The maximum number of watches on a connection; 1 to 65,536. Default 64.
  public var connectionWatchesMax = 64
  /// The maximum number of watches on all connections of a node; 1 to 1,000,000. Default 4,096.
  public var watchesMax = 4_096

  public init() {}

  /// Returns the options if all of them are valid.
  ///
  /// - Throws: ``JSONProtocolOptionsError`` with one sentence for each fault.
  public func validated() throws(JSONProtocolOptionsError) -> JSONProtocolOptions {
    var faults: [String] = []
    func check(_ name: String, _ value: some BinaryInteger, _ range: ClosedRange<Int>) {
      if Int(clamping: value) < range.lowerBound || Int(clamping: value) > range.upperBound {
        faults.append("\(name) is \(value); it must be \(range.lowerBound) to \(range.upperBound)")
      }
    }
    check("keyBytesMax", keyBytesMax, 1...(1 << 20))
    check("namespaceBytesMax", namespaceBytesMax, 7...(1 << 20))
    check("valueBytesMax", valueBytesMax, 1...(1 << 30))
    check("requestBytesMax", requestBytesMax, 64...(1 << 32))
    check("nestingMax", nestingMax, 2...10_000)
    check("fieldsMax", fieldsMax, 4...65_536)
    check("pipelinedRequestsMax", pipelinedRequestsMax, 1...1_000_000)
    check("pipelinedBytesMax", pipelinedBytesMax, 1...Int.max)
    check("outputBytesMax", outputBytesMax, 1...Int.max)
    check("clientBytesMax", clientBytesMax, 1...Int.max)
    check("receiveMillisecondsMax", receiveMillisecondsMax, 1...Int.max)
    check("singleUseMilliseconds", singleUseMilliseconds, 1...Int.max)
    check("batchOperationsMax", batchOperationsMax, 1...65_536)
    check("scanKeysMax", scanKeysMax, 1...65_536)
    check("scanBytesMax", scanBytesMax, 1...Int.max)
    check("connectionWatchesMax", connectionWatchesMax, 1...65_536)
    check("watchesMax", watchesMax, 1...1_000_000)
    guard faults.isEmpty else { throw JSONProtocolOptionsError(faults: faults) }
    return self
  }

  package var jsonLimits: JSONLimits {
    JSONLimits(bytesMax: requestBytesMax, nestingMax: nestingMax, membersMax: fieldsMax)
  }
}

/// The faults in a set of options.
public struct JSONProtocolOptionsError: Error, Hashable, Sendable, CustomStringConvertible {
  /// One sentence for each fault.
  public let faults: [String]

  /// All faults on one line.
  public var description: String { faults.joined(separator: "; ") }
}
