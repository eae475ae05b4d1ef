import RaftKVSupport
import RaftProcess

/// The words of a line in a provision file, up to its comment.
///
/// `#` at the start of a word begins a comment, but in Redis's rules it also begins the hash of a password. If such a hash
/// counted as a comment, the rules after it would be dropped, and a user would keep permissions that they take away.
struct ProvisionLine {
  private(set) var words: [String] = []
  /// The remarks on parts that have no effect. They are no errors, because a file that worked must not prevent a start.
  private(set) var warnings: [String] = []

  var hasRules: Bool { words.first?.lowercased() == "acl" }

  /// Splits a line at white space outside of quotes.
  init(_ line: Substring) throws(UsageError) {
    var word: String?
    var quote: Character?
    for (position, character) in zip(line.indices, line) {
      if character == quote {
        quote = nil
      } else if quote == nil, character.isWhitespace {
        if let ended = word.take() { append(ended) }
      } else if quote == nil, character == "\"" || character == "'" {
        quote = character
        word = word ?? ""
      } else if word == nil, character == "#", try isComment(line[position...]) {
        break
      } else {
        word = (word.take() ?? "") + String(character)
      }
    }
    guard quote == nil else { throw UsageError("a quote is not closed") }
    if let word { append(word) }
    if !hasRules { warnOfRepeatedOptions() }
  }

  private mutating func append(_ word: String) {
    if !words.isEmpty || word != "raftnode" { words.append(word) }
  }

  /// Returns whether the rest of the line, from a `#` on, is a comment. No message repeats it, because it may be a password.
  private mutating func isComment(_ rest: Substring) throws(UsageError) -> Bool {
    guard hasRules || words.prefix(2).map({ $0.lowercased() }) == ["user", "add"] else { return true }
    let parts = rest.split(whereSeparator: \.isWhitespace).map(String.init)
    if hasRules, DeclaredUser.isHash(parts[0]) { return false }
    let first = parts[0].dropFirst()
    let following = parts.dropFirst().prefix { !$0.hasPrefix("#") }.map(ArgumentParsing.unquoted)
    let endsWithRules = !following.isEmpty && following.allSatisfy(DeclaredUser.isRule)
    let digits = first.count(where: \.isHexDigit)
    // The 40 digits of a commit are a plausible comment, unless rules follow.
    let isMostlyDigits = digits >= 6 && digits * 4 >= first.count * 3 && first.contains(where: \.isNumber)
    let isPlaceholder = first.first.map { "<${".contains($0) } == true
    if isMostlyDigits && digits >= 48 || endsWithRules && (isMostlyDigits || isPlaceholder) {
      let remark =
        "the word after # looks like the hash of a password, but that must have 64 hexadecimal digits, in a line with acl setuser; "
        + "if it is a comment, put a space after #"
      // An unexpanded template or a digest of another kind would drop the rules that restrict the user.
      guard !hasRules || digits < 32 && !isPlaceholder else { throw UsageError(remark) }
      warnings.append("the rest of the line is ignored: \(remark)")
      return true
    }
    // A template with an empty hash leaves the same text as an author who has disabled some rules.
    let rules = following.drop { first.isEmpty && $0 == following.first && !DeclaredUser.isRule($0) }
    if rules.allSatisfy(DeclaredUser.isRule), rules.contains(where: { $0.first?.isLetter == false }) {
      warnings.append("the rules after # are a comment, and have no effect")
    }
    return true
  }

  /// The parser silently keeps only the last value.
  private mutating func warnOfRepeatedOptions() {
    var values: [String: Substring?] = [:]
    for (position, word) in words.enumerated() {
      let parts = word.split(separator: "=", maxSplits: 1, omittingEmptySubsequences: false)
      let name = parts[0] == "-n" ? "--namespace" : String(parts[0])
      guard name.hasPrefix("--") else { continue }
      let value = parts.count > 1 ? parts[1] : words.dropFirst(position + 1).first?[...]
      if let earlier = values.updateValue(value, forKey: name), earlier != value {
        let advice = name == "--password-file" ? "; for two passwords, use --second-password-file" : ""
        warnings.append("\(name) is given twice, and only the last value counts\(advice)")
      }
    }
  }
}
