import Testing

@testable import RaftSmokeTests

/// The tests with processes that only `make test-long` builds. Like the smoke tests, they run one after another.
@Suite(
  "raftnode as a process, in depth", .long, .serialized, .realTime, .blocking,
  .compactMapIssues(FailureNote.note))
enum EndToEnd {}

// Foundation and RaftServer have types with these names too.
typealias Port = RaftSmokeTests.Port
typealias NodeStatus = RaftSmokeTests.NodeStatus
