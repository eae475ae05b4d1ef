import RaftCore
import RaftServer
import RaftStore
import RaftTransport

#if canImport(FoundationEssentials)
import FoundationEssentials
#else
import Foundation
#endif

// Without these, `localizedDescription` only says "error 0". They are here because they need Foundation.

extension ReplicaError: LocalizedError {
  public var errorDescription: String? { description }
}

extension IdempotencyKeyError: LocalizedError {
  public var errorDescription: String? { description }
}

extension OutboxFullError: LocalizedError {
  public var errorDescription: String? { description }
}

extension MembershipError: LocalizedError {
  public var errorDescription: String? { description }
}

extension ReplicaOptionsError: LocalizedError {
  public var errorDescription: String? { description }
}

extension ReplicaFailure: LocalizedError {
  public var errorDescription: String? { description }
}

extension ChangesMissed: LocalizedError {
  public var errorDescription: String? { description }
}

extension StoreError: LocalizedError {
  public var errorDescription: String? { "\(self)" }
}

extension TransportError: LocalizedError {
  public var errorDescription: String? { "\(self)" }
}

extension EndpointError: LocalizedError {
  public var errorDescription: String? { "\(self)" }
}

extension ReplicaClientError: LocalizedError {
  public var errorDescription: String? { description }
}
