import RaftCore
import RaftJSON
import RaftTransport

// The problems that only this node can find, and their way to the other members.

extension ReplicaHost {
  /// Returns the problems that this node has found. It runs once a second, and for each request of the status.
  func ownProblems(_ status: NodeStatus) -> [Problem] {
    var problems = status.problems
    problems += strangers.problems(of: status, now: loop.milliseconds)
    if let problem = problemOfTime(status) { problems.append(problem) }
    if let problem = shutdown.safeStop.problem(at: address) { problems.append(problem) }
    problems += problemsOfCertificates(at: status.address)
    problems += measurements.board.own(at: loop.milliseconds)
    if running != nil, !measurements.problemsOfPace.isEmpty { problems.merge(measurements.problemsOfPace) }
    return problems
  }

  /// Reports a problem for some time, or until the node stops. It replaces one of the same kind and node.
  func raise(_ problem: Problem, for milliseconds: UInt64? = nil) {
    measurements.board.raise(problem, for: milliseconds, at: loop.milliseconds)
  }

  func share(_ problems: [Problem]) {
    guard !problems.isEmpty else { return }
    var writer = JSONWriter()
    writer.write(JSONValue(["problems": problems]))
    tellFellows(.problems) { $0.write(writer.bytes) }
  }

  func receiveProblems(_ frame: Frame, from peer: NodeID) {
    var reader = frame.bodyReader()
    guard let text = try? reader.readBytes(), text.count <= ProblemBoard.bytesMax,
      let json = JSONDocument(text).flatMap({ JSONValue($0)?["problems"] }),
      let problems = [Problem](json: json)
    else { return report(.violation(from: "\(peer)", reason: "its list of problems is malformed")) }
    measurements.board.take(problems, from: peer, at: loop.milliseconds)
  }
}
