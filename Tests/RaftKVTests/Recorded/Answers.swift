import RaftCore
import RaftKV
import RaftServer

/// The effects of a replay, written as the clients of the release saw them.
enum Answers {
  typealias Effect = Applier<KeyValueMachine>.Effect

  /// Returns the replies to a transaction in a version of RESP.
  static func replies(in effect: Effect?, version: Int) throws -> Bytes {
    guard case .outcome(.replies(let replies)) = effect else { return Bytes(try words(for: effect).utf8) }
    var bytes: Bytes = []
    for reply in replies { write(reply, isThird: version == 3, into: &bytes) }
    return bytes
  }

  /// Describes any other effect in the words of `Tests/Tools/recording/recorder.py`.
  static func words(for effect: Effect?) throws -> String {
    switch effect {
    case .outcome(let outcome): return words(for: outcome)
    case .repeated(let bytes): return words(for: try KeyValueOutcome(decoding: bytes))
    case .opened(let session): return "opened \(session)"
    case .closed: return "closed"
    case .configured: return "backup"
    case .sessionExpired: return "expired"
    default: return "nothing"
    }
  }

  private static func words(for outcome: KeyValueOutcome) -> String {
    switch outcome {
    case .done: return "done"
    case .changed: return "changed"
    case .replies(let replies): return "\(replies.count) replies"
    case .made(let version, let results):
      var numbers: [Int64] = []
      for case .number(let number) in results { numbers.append(number) }
      return "made \(numbers) \(version)"
    case .refused(let refusal):
      let codes = [
        "condition_failed", "not_a_number", "overflow", "too_large", "login_required", "forbidden",
      ]
      return "refused \(codes[Int(refusal.reason.rawValue) - 1]) \(refusal.position) \(refusal.version)"
    }
  }

  private static func write(_ reply: Reply, isThird: Bool, into bytes: inout Bytes) {
    func line(_ text: String) { bytes += Bytes((text + "\r\n").utf8) }
    func text(_ mark: String, _ content: Bytes) {
      line("\(mark)\(content.count)")
      bytes += content
      line("")
    }
    func list(_ head: String, _ items: [Reply]) {
      line(head)
      for item in items { write(item, isThird: isThird, into: &bytes) }
    }
    func flat(_ pairs: [Reply.Pair]) -> [Reply] { pairs.flatMap { [$0.key, $0.value] } }
    func nested(_ pairs: [Reply.Pair]) -> [Reply] { pairs.map { .array([$0.key, $0.value]) } }
    switch (unflattened(reply), isThird) {
    case (.null, true), (.nullArray, true): line("_")
    case (.null, false): line("$-1")
    case (.nullArray, false): line("*-1")
    case (.status(let status), _): line("+" + status)
    // In a transaction, a read that would wait for a stream finds nothing.
    case (.error(let error), _) where error.hasPrefix("WAITING "): line(isThird ? "_" : "*-1")
    case (.error(let error), _): line("-" + oneLine(error))
    case (.integer(let number), _): line(":\(number)")
    case (.double(let number), true): line("," + number)
    case (.double(let number), false): text("$", Bytes(number.utf8))
    case (.bulk(let content), _), (.verbatim(_, let content), false): text("$", content)
    case (.verbatim(let format, let content), true): text("=", Bytes("\(format):".utf8) + content)
    case (.boolean(let value), true): line(value ? "#t" : "#f")
    case (.boolean(let value), false): line(value ? ":1" : ":0")
    case (.array(let items), _), (.set(let items), false): list("*\(items.count)", items)
    case (.set(let items), true): list("~\(items.count)", items)
    case (.map(let pairs), true), (.streams(let pairs), true): list("%\(pairs.count)", flat(pairs))
    case (.map(let pairs), false), (.pairs(let pairs), false): list("*\(2 * pairs.count)", flat(pairs))
    case (.pairs(let pairs), true), (.streams(let pairs), false): list("*\(pairs.count)", nested(pairs))
    }
  }

  /// Returns the ordinary form of a ``PackedStringListReply``, and any other reply as it is.
  private static func unflattened(_ reply: Reply) -> Reply {
    guard case .verbatim(let format, let text) = reply,
      let flat = PackedStringListReply(format: format, text: text)
    else {
      return reply
    }
    var items: [Reply] = []
    flat.visit { items.append($1 ? .double(String(decoding: $0, as: UTF8.self)) : .bulk(Bytes($0))) }
    let pairs = (0..<items.count / 2).map { Reply.Pair(items[2 * $0], items[2 * $0 + 1]) }
    return switch flat.shape {
    case .array: .array(items)
    case .set: .set(items)
    case .map: .map(pairs)
    case .pairs: .pairs(pairs)
    }
  }

  private static func oneLine(_ text: String) -> String {
    var bytes = Bytes(text.utf8)
    while bytes.last == 0x0D || bytes.last == 0x0A { bytes.removeLast() }
    return String(decoding: bytes.map { $0 == 0x0D || $0 == 0x0A ? 0x20 : $0 }, as: UTF8.self)
  }
}
