import ArgumentParser
import RaftKVClient
import RaftProcess
import RaftServer
import RaftText

/// A revision or a time, as people type it. A plain number is a revision.
struct MomentArgument {
  private let text: String

  static func help(_ subject: String) -> ArgumentHelp {
    ArgumentHelp("\(subject): a revision, or a time such as \(TimeArgument.examples).", valueName: "moment")
  }

  init(_ text: String) {
    self.text = ArgumentParsing.word(text).allSatisfy(\.isNumber) ? ArgumentParsing.word(text) : text
  }

  /// Returns it as requests have it. A time is echoed in UTC.
  func json(of option: String, at node: NodeConnectionOptions) throws(UsageError) -> JSONValue {
    if let revision = UInt64(text) { return revision.json }
    let time = try PointInTimeOptions.time(text, of: option)
    let milliseconds = time.isAge ? ClusterTimeOffset(of: node).convert(time, of: option) : time.milliseconds
    return CalendarTime.text(milliseconds: milliseconds).json
  }
}
