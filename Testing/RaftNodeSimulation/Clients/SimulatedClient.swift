import RaftCore
import RaftJSON
import RaftKVMachine
import RaftServer
import RaftSimulation

/// The state that all clients of a run share.
final class ClientRunContext {
  let plan: NodeSimulationPlan
  let hosts: SimulatedHosts
  let timeline: SimulationTimeline
  let history: ClientHistory
  /// Whether clients start new work, and whether they reconnect.
  var isWorking = false
  var isOver = false
  /// The password of the user `app`; nil if any is right.
  let password: String?
  /// The costly requests that clients may still send.
  var longReadsLeft: Int
  var largeRequestsLeft: Int
  /// The lists on which a client blocks without a timeout, until another client sets out to fill them.
  var awaitedLists: [String] = []
  var blockedCount = 0

  init(_ plan: NodeSimulationPlan, hosts: SimulatedHosts) {
    (self.plan, self.hosts, timeline) = (plan, hosts, hosts.network.timeline)
    history = ClientHistory(on: timeline)
    password = plan.hasPassword ? "secret" : nil
    (longReadsLeft, largeRequestsLeft) = (plan.longReads, plan.largeRequests)
  }
}

/// A client that has one connection at a time, to any node.
final class SimulatedClient {
  let number: Int
  let isJSON: Bool
  let stage: ClientRunContext
  var random: RandomSource
  private(set) var link: SimulatedClientConnection?
  /// Whether the client has work in progress.
  var isBusy = false
  /// The acknowledged writes of the current pipeline.
  var pipelineWrites: [SentValue] = []
  /// The counters in the databases 0 and 1 that no other client uses.
  let ownCounters = [SingleClientCounter(), SingleClientCounter()]
  private let user: String?

  var timeline: SimulationTimeline { stage.timeline }
  var history: ClientHistory { stage.history }

  init(_ number: Int, isJSON: Bool, user: String?, on stage: ClientRunContext, random: RandomSource) {
    (self.number, self.isJSON, self.user, self.stage, self.random) = (number, isJSON, user, stage, random)
  }

  /// Calls `next` as soon as the client has a connection on which it is logged in.
  func connect(to wanted: Int? = nil, then next: @escaping (SimulatedClientConnection) -> Void) {
    if let link, !link.isOver { return next(link) }
    guard !stage.isOver else { return }
    let link = SimulatedClientConnection(
      of: number, to: wanted ?? random.draw(0...stage.plan.hosts - 1), isJSON: isJSON, plan: stage.plan,
      hosts: stage.hosts, random: random.split())
    self.link = link
    link.readingDelay = random.oneIn(5) ? random.duration(milliseconds: 1...5) : 0
    var isAccepted = true
    let greeting = greeting(on: link).map { request in
      SimulatedRequest(form: request.form) { answer in
        if answer == .unknown || answer == .notExecuted { isAccepted = false }
        return !isAccepted || request.take(answer)
      }
    }
    link.send(greeting) { [self] in
      if isAccepted, !link.isOver { return next(link) }
      link.close()
      timeline.after(random.duration(milliseconds: 10...60)) { self.connect(to: wanted, then: next) }
    }
  }

  private func greeting(on link: SimulatedClientConnection) -> [SimulatedRequest] {
    var requests = [echo()]
    if !isJSON, random.oneIn(3) {
      link.version = 3
      requests.insert(
        SimulatedRequest(form: .redis(["HELLO", "3"])) { $0.items?.contains(.integer(3)) == true }, at: 0)
    }
    guard let user else { return requests }
    let password = user == "app" ? stage.password : nil
    if password != nil, random.oneIn(8) { requests.append(login(user, "wrong") { $0.isError("WRONGPASS") }) }
    let right = login(user, password ?? "any") { [timeline] answer in
      timeline.count(password == nil ? .login : .password)
      return answer == .reply(.ok)
    }
    return requests + [right]
  }

  private func login(_ user: String, _ password: String, _ take: @escaping (SimulatedRequestResult) -> Bool)
    -> SimulatedRequest
  {
    let fields = #""user":"\#(user)","password":"\#(password)""#
    return SimulatedRequest(
      form: isJSON ? .json("login", fields: fields, Self.done) : .redis(["AUTH", user, password]), take: take)
  }

  /// Sends a pipeline, and calls `next` when all of its requests have ended.
  func send(_ makeRequests: @escaping () -> [SimulatedRequest], then next: @escaping () -> Void) {
    connect { [self] link in
      pipelineWrites = []
      link.send(makeRequests(), then: next)
    }
  }

  /// Sends a request again and again, until it gets a reply.
  func insist(
    on makeRequest: @escaping () -> SimulatedRequest, at host: Int? = nil, then next: @escaping () -> Void
  ) {
    var isAnswered = false
    connect(to: host) { [self] link in
      pipelineWrites = []
      let request = makeRequest()
      let watched = SimulatedRequest(form: request.form) { answer in
        if case .reply = answer { isAnswered = true }
        return request.take(answer)
      }
      link.send([watched]) { [self] in
        if isAnswered { return next() }
        timeline.after(.milliseconds(30)) { self.insist(on: makeRequest, at: host, then: next) }
      }
    }
  }

  /// Repeats a piece of work, with pauses, for as long as clients work. The work calls its argument when it has ended.
  func keep(pausing milliseconds: ClosedRange<Int>, _ work: @escaping (@escaping () -> Void) -> Void) {
    // Clients that wake at the same moment share steps at their node.
    let time = timeline.now + random.duration(milliseconds: milliseconds)
    timeline.at(random.oneIn(4) ? time : time - time % .milliseconds(20) + .milliseconds(20)) { [self] in
      guard stage.isWorking || !isJSON && user != "guest" && !stage.awaitedLists.isEmpty else {
        isBusy = false
        return
      }
      if random.oneIn(25) { link?.close() }
      work { self.keep(pausing: milliseconds, work) }
    }
    isBusy = true
  }

  /// Returns the reply of Redis for a JSON reply that only confirms.
  static func done(_ object: JSONValue) -> Reply? { object["data"]?.bool == true ? .ok : nil }
}

extension SimulatedRequestResult {
  var items: [Reply]? { if case .reply(.array(let items)) = self { items } else { nil } }
  var integer: Int? { if case .reply(.integer(let number)) = self { Int(number) } else { nil } }
  var isReply: Bool { if case .reply = self { true } else { false } }

  func isError(_ code: String) -> Bool {
    if case .reply(.error(let text)) = self { text.hasPrefix(code) } else { false }
  }
}
