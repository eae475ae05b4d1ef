import ArgumentParser
import RaftKVSupport
import RaftProcess

/// A user with a role, as `user add` and provision files declare it.
package struct UserRoleArguments: ParsableArguments {
  @Option(help: "The role of the user: read, write, owner, admin or monitor.") var role: RolePreset
  @Option(
    name: .shortAndLong,
    help: "The only namespace that the user may use. (default: those that it has; all for a new user)")
  package var namespace: String?
  @Argument(help: "The name.") package var name: String

  package init() {}

  package func validate() throws {
    guard namespace == nil || role != .admin else {
      throw ValidationError("--role admin is for all namespaces; remove --namespace")
    }
    guard namespace != nil || role != .owner else {
      throw ValidationError("--role owner needs the namespace that the user owns; add --namespace NAME")
    }
    guard namespace.map(NamespaceName.isValid) ?? true else {
      throw ValidationError("--namespace \(NamespaceName.requirement)")
    }
  }

  package var rules: [String] { role.rules(in: namespace.map { [$0] }) }

  /// The rules, besides its namespaces, for a user that is confined already and must stay so. It is nil if the arguments say
  /// which namespaces the user gets.
  package var rulesIfConfined: [String]? { namespace == nil && role != .admin ? role.rules : nil }
}

/// A short name for a set of rules.
enum RolePreset: String, ExpressibleByArgument, CaseIterable {
  case read
  case write
  case owner
  case admin
  case monitor

  init?(argument: String) { self.init(rawValue: ArgumentParsing.word(argument)) }

  /// The rules of the role. All roles allow INFO and commands of the category `connection`, which client
  /// libraries send when they connect.
  var rules: [String] {
    let common = ["+@connection", "+@transaction", "-@dangerous", "+info", "+acl|whoami"]
    // Libraries load a script when a node doesn't know its digest, and locks and rate limits ask for the time.
    let scripts = ["+script|exists", "+time"]
    return switch self {
    case .read: ["~*", "+@read"] + scripts + common
    case .write: ["~*", "+@read", "+@write", "+script|load"] + scripts + common
    case .owner: ["~*", "&*", "+@all", "owner"]
    case .admin: ["~*", "&*", "+@all"]
    case .monitor: ["+dbsize"] + common
    }
  }

  /// Returns all rules of a user with this role in some namespaces, or in all.
  func rules(in namespaces: [String]?) -> [String] {
    rules + (namespaces.map { ["resetdbs"] + $0.map(NamespaceName.rule) } ?? channelRules)
  }

  /// The rules for channels. Only owners have their own, so other users of a single namespace get none.
  var channelRules: [String] {
    switch self {
    case .read: ["&*", "+@pubsub", "-publish"]
    case .write: ["&*", "+@pubsub"]
    case .owner, .admin, .monitor: []
    }
  }
}
