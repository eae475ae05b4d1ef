import Logging
import RaftCore
import RaftKV
import RaftOperator
import RaftProcess
import RaftProvisioning
import RaftServer
import RaftStore
import RaftSystem
import RaftTransport

/// The settings of a node, with their defaults.
struct NodeSettings: CommandLineOptionValues, Hashable {
  /// The rule for admitting new nodes.
  enum JoinApprovalPolicy: String, CaseIterable {
    case ask
    case open
  }

  /// The choice of whether the node takes part in checks of the data.
  enum ConsistencyCheckMode: String, CaseIterable {
    case on
    case off
  }

  /// The files that protect connections; nil if there are none.
  var security: SecurityFiles?
  /// The hosts in the node's certificate, besides that of `--ip`.
  var certificateNames: [String] = []
  var plainClients = TransportSecurity.PlainClients.none
  var sentinelPlainClients = TransportSecurity.PlainClients.none
  var allowsPlainPeers = false
  var admission = JoinApprovalPolicy.ask
  var store = StoreName.log
  /// Whether the options name the store.
  var isStoreChosen = false
  var volume = VolumeOptions(path: "./data")
  /// Whether the options name the directory.
  var isVolumeChosen = false
  var replica = ReplicaOptions()
  var clients = JSONProtocolOptions()
  /// The maximum size of a client's request, in bytes. If nil, it is derived from the largest key and value.
  var requestBytesMax: Int?
  var masterName = "mymaster"
  var announcesOwnSite = false
  var showsKeysToAll = false
  var verification = ConsistencyCheckMode.on
  var checks = StateCheckOptions()
  var firstSettings = InitialClusterSettings()
  /// The path of the file that declares users, settings and backups.
  var provision: String?
  var restoreSource: RestoreSource?
  /// The ID of a lost cluster whose backups don't hold up the bootstrap of a new one.
  var ignoredCluster: String?
  var requiresBackupListing = false
  /// Whether the operator wants a new cluster, even if there may be data beside it.
  var startsEmpty = false
  /// The memory that the operator allows the node, in bytes.
  var memoryLimit: Int?
  var leavesOnStop = false
  var logLevel = Logger.Level.info

  /// The size of the changes that a node collects before it writes a table or a snapshot, in bytes.
  var writeBufferBytes: Int {
    get { store == .log ? replica.snapshotBytes : replica.stateBytes }
    set {
      (replica.stateBytes, volume.writeBufferBytes) = (newValue, newValue)
      if store == .log { replica.snapshotBytes = newValue }
    }
  }

  /// The options that `raftnode status` compares between the nodes. None of them is a secret.
  var sharedOptions: [String] {
    let options: KeyValuePairs<String, Any> = [
      "admission": admission.rawValue, "auto-replace": replica.automation.replacesMembers,
      "elastic": !replica.automation.permanentMembers.isEmpty,
      "election-timeout": "\(replica.electionMilliseconds)ms",
      "remove-dead-after": replica.removeAbsentMilliseconds.map { "\($0)ms" } ?? "never",
      "voters-min": replica.votersMin,
      "master-name": masterName, "verify": verification.rawValue, "key-bytes-max": clients.keyBytesMax,
      "value-bytes-max": clients.valueBytesMax, "request-bytes-max": clients.requestBytesMax,
      "plain-clients": plainClients, "plain-peers": allowsPlainPeers, "browse-keys": showsKeysToAll,
    ]
    // Such a site is about to become a cluster of its own, under its own name.
    return options.filter { !announcesOwnSite || $0.key != "master-name" }.map { "\($0.key)=\($0.value)" }
  }

  /// The memory beyond the first GiB, which clients and long commands may need.
  private static func spare(of memory: Int) -> Int { max(memory - 1 << 30, 0) }

  /// Sets the defaults of buffers to shares of the memory that the node may use, and of its disk, both in bytes.
  fileprivate mutating func fit(into memory: Int, disk: UInt64?) {
    let limits = BufferLimits(memory: memory, disk: disk)
    limits.fit(&replica)
    limits.fit(&volume)
    // Entries that every member holds are rarely needed again. With 64 MiB of them, a large value is in memory once more.
    replica.retainedBytesMax = min(16 << 20, UInt64(memory / 64), replica.retainedBytesMax)
    volume.cacheBytes = max(volume.cacheBytes, min(Self.spare(of: memory) / 8, 1 << 40))
  }

  /// Grows the write buffer as far as the memory, the disk and the log have room for, because larger files need fewer
  /// compactions. The log can't be cut between flushes.
  ///
  /// The node sets no more disk space aside for the larger files. Counter-example to going by the size of the disk: other
  /// programs fill most of it, and the new files take the rest.
  fileprivate mutating func growWriteBuffer(memory: Int, freeDisk: UInt64) {
    let room = min(Self.spare(of: memory) / 96, Int(min(freeDisk / 256, replica.logBytesMax / 8)), 64 << 20)
    guard writeBufferBytes < room else { return }
    replica.flushes.earlyBytes = writeBufferBytes
    // Large flushes bypass the library's own buffers, so those stay small.
    (replica.stateBytes, volume.flushBytes) = (room, room)
  }

  /// Derives the settings that depend on others.
  fileprivate mutating func complete() throws(UsageError) {
    replica.version = RaftNodeCommand.versionNumber
    if let level = Environment.value(of: "RAFTNODE_FEATURE_LEVEL").flatMap({ UInt8($0) }) {
      replica.featureLevel = max(level, FeatureLevel.lowestServed)
    }
    if let fault = replica.faultOfHeldLevel(named: "--hold-level") { throw UsageError(fault) }
    (replica.flushes.savesWrites, volume.isLogStore) = (store == .database, store == .log)
    // A node that restarts without the option gives up its priority.
    replica.priority = replica.priority ?? 0
    replica.checks = verification == .on ? checks : nil
    if store != .database, replica.dataBytesMax == nil {
      replica.dataBytesMax = MemoryLimit(stated: memoryLimit).dataShare
    }
    replica.transport.unreadMillisecondsMax = replica.requestMilliseconds
    clients.receiveMillisecondsMax = replica.requestMilliseconds
    // A limit on requests alone also lowers the default for values, down to 1 MiB.
    if let requestBytesMax, clients.valueBytesMax == JSONProtocolOptions().valueBytesMax {
      clients.valueBytesMax = min(
        clients.valueBytesMax, max(requestBytesMax - clients.keyBytesMax - 1, 1 << 20))
    }
    let (key, value) = (clients.keyBytesMax, clients.valueBytesMax)
    clients.requestBytesMax = requestBytesMax ?? min(4 * max(value, key, 1024), 128 << 20)
    guard clients.requestBytesMax > value + key else {
      throw UsageError(
        "--request-bytes-max \(clients.requestBytesMax) leaves no room for the largest key and value "
          + "(\(key) and \(value) bytes); it must exceed their sum")
    }
    // A command contains a value with its key and namespace. Up to 16 MiB, it fits into one entry.
    if value <= 16 << 20 { replica.makeRoom(forCommandsOf: value + key + clients.namespaceBytesMax + 1024) }
  }
}

/// The validated configuration of a node. Its values need no further checks.
struct NodeLaunchConfiguration: Hashable, Sendable {
  /// The address at which peers and clients reach the node.
  let address: Endpoint
  let listen: Endpoint
  /// The other nodes, excluding this one, in the order given.
  let peers: [Endpoint]
  private(set) var settings = NodeSettings()
  /// The directory that the options name, or the default one. The node's own may be a subdirectory of it.
  private(set) var givenVolume = ""

  /// Validates the options from the command line.
  ///
  /// - Parameters:
  ///   - memory: The memory that the system allows the node, in bytes.
  ///   - space: Returns the bytes on the disk of a directory.
  /// - Throws: ``UsageError`` for the first invalid option.
  init(
    _ options: NodeCommandOptions, memory: Int = MemoryLimit().bytes,
    space: (String) -> (free: UInt64, total: UInt64)? = { PlatformFileOperations.space(at: $0) }
  ) throws(UsageError) {
    guard let ip = options.ip else {
      throw UsageError("--ip is missing; it must be the HOST:PORT at which peers and clients reach this node")
    }
    address = try NodeAddressParser.endpoint(ip, of: "--ip")
    listen = try Self.localEndpoint(options.listen ?? ip, of: "--listen")
    peers = try Self.peers(options.peers, own: address)
    settings.security = try SecurityFiles.ofNode(
      key: options.key, certificate: options.certificate, certificateKey: options.certificateKey,
      authority: options.authority, revoked: options.revoked)
    if options.elastic { settings.admission = .open }
    try readStore(options)
    if options.plainPeers { try OptionDependency.key.check("--plain-peers", settings) }
    if options.noSync { try OptionDependency.durable.check("--no-sync", settings) }
    (settings.allowsPlainPeers, settings.volume.isSynced) = (options.plainPeers, !options.noSync)
    (settings.leavesOnStop, settings.replica.foundsWithLeaseReads) = (options.leaveOnStop, options.leaseReads)
    if let name = options.masterName { settings.masterName = try Self.masterName(name) }
    if let name = options.clusterName, !ClusterName.isValid(name) {
      throw UsageError("--cluster-name is '\(name)'; it must be \(ClusterName.rule)")
    }
    settings.replica.clusterName = options.clusterName
    (settings.showsKeysToAll, settings.announcesOwnSite) = (options.browseKeys, options.announceOwnSite)
    try readNames(options)
    try readContents(options)
    let disk =
      settings.store != .memory ? space(BufferLimits.existingDirectory(at: settings.volume.path)) : nil
    // The defaults of other options follow from this one.
    try options.memoryLimit?.set("--memory-limit", &settings)
    let memory = min(memory, settings.memoryLimit ?? .max)
    settings.fit(into: memory, disk: disk?.total)
    try automate(options)
    try options.set(&settings)
    if options.admission != nil || options.elastic {
      settings.replica.joiningNeedsPermission = settings.admission == .ask
    }
    if let disk, settings.store == .database, options.writeBufferBytes == nil {
      settings.growWriteBuffer(memory: memory, freeDisk: disk.free)
    }
    try readListeners(options)
    try readSite(options)
    try settings.complete()
  }

  /// Makes a directory the node's own.
  mutating func useVolume(_ path: String) { settings.volume.path = path }

  /// Parses an address to listen at. `:5000` and `*:5000` stand for all interfaces.
  static func localEndpoint(_ text: String, of option: String) throws(UsageError) -> Endpoint {
    let local = text.hasPrefix("*:") ? String(text.dropFirst()) : text
    let isEverywhere = local.hasPrefix(":") && !local.hasPrefix("::")
    return try NodeAddressParser.endpoint(isEverywhere ? "0.0.0.0\(local)" : local, of: option)
  }

  private mutating func readSite(_ options: NodeCommandOptions) throws(UsageError) {
    let site = options.site.map { TextFile.trimmed($0) } ?? Member.defaultSite
    guard SiteName.isValid(site) else { throw UsageError("--site is '\(site)'; it must be \(SiteName.rule)") }
    settings.replica.site = site
    guard let list = options.join else { return }
    let members = try NodeAddressParser.endpoints(list, of: "--join").filter { $0 != address }
    guard (1...Configuration.memberLimit).contains(members.count) else {
      throw UsageError("--join must name 1 to \(Configuration.memberLimit) other nodes")
    }
    try Self.requireDialable(address)
    settings.replica.joinAddresses = members.map(\.description)
  }

  private mutating func readListeners(_ options: NodeCommandOptions) throws(UsageError) {
    if options.sentinelPlainClients == nil { settings.sentinelPlainClients = settings.plainClients }
    let announced = settings.replica.clientAddress.flatMap { try? Endpoint($0) } ?? address
    let listeners = try ListenerOptions(options: options, listen: listen, announcedHost: announced.host)
      .listeners(settings)
    settings.replica.transport.listeners = listeners
    settings.certificateNames += listeners.compactMap(\.announced?.host)
  }

  /// Reads the further names under which clients know the node.
  private mutating func readNames(_ options: NodeCommandOptions) throws(UsageError) {
    settings.certificateNames = [listen.host]
    if let text = options.clientAddress {
      let announced = try NodeAddressParser.endpoint(text, of: "--client-address")
      guard !["0.0.0.0", "::"].contains(announced.host) else {
        throw UsageError("--client-address \(announced) is not an address that clients can dial")
      }
      settings.replica.clientAddress = announced.description
      settings.certificateNames.append(announced.host)
    }
    guard let names = options.certificateNames else { return }
    guard options.key != nil else { throw UsageError("--certificate-names requires --key") }
    do { settings.certificateNames += try ArgumentParsing.certificateNames(names) } catch {
      throw UsageError("--certificate-names: \(error)")
    }
  }

  /// Reads the options that say what the cluster contains.
  private mutating func readContents(_ options: NodeCommandOptions) throws(UsageError) {
    settings.provision = try options.provision.map(ArgumentParsing.path)
    settings.replica.backupName = options.backupName ?? options.clusterName
    settings.ignoredCluster = options.ignoreBackupsOf
    settings.startsEmpty = options.startEmpty
    settings.requiresBackupListing =
      options.requireBackupListing || (options.restoreFrom == nil && !options.startEmpty)
    if options.requireBackupListing {
      guard !options.startEmpty else {
        throw UsageError("--start-empty and --require-backup-listing contradict each other; use only one")
      }
      try OptionDependency.durable.check("--require-backup-listing", settings)
      guard settings.provision != nil else {
        throw UsageError("--require-backup-listing requires --provision")
      }
    }
    if let source = options.restoreFrom {
      try OptionDependency.durable.check("--restore-from", settings)
      settings.restoreSource = try RestoreSource(
        source, at: options.restoreAt, named: settings.replica.backupName)
    } else if options.restoreAt != nil {
      throw UsageError("--restore-at requires --restore-from")
    }
  }

  private mutating func automate(_ options: NodeCommandOptions) throws(UsageError) {
    var automation = settings.replica.automation
    if options.autoReplace { try OptionDependency.durable.check("--auto-replace", settings) }
    automation.replacesMembers = options.autoReplace
    if options.elastic {
      try OptionDependency.durable.check("--elastic", settings)
      automation.permanentMembers = try NodeAddressParser.endpoints(options.peers ?? "", of: "--peers").map(
        \.description)
      guard !automation.permanentMembers.isEmpty else {
        throw UsageError("--elastic requires --peers with the addresses of all permanent members")
      }
    }
    automation.otherPeers = try NodeAddressParser.endpoints(options.otherPeers ?? "", of: "--other-peers")
      .map(
        \.description)
    if !automation.otherPeers.isEmpty { try OptionDependency.durable.check("--other-peers", settings) }
    guard automation.otherPeers.count <= Configuration.memberLimit else {
      throw UsageError("--other-peers names more than \(Configuration.memberLimit) nodes")
    }
    // A node without peers waits too. It may be the first node of a cluster, and have lost its disk.
    if settings.store != .memory {
      automation.bootstrapMilliseconds = AutomaticMembershipPolicy.redialMilliseconds
    }
    settings.replica.automation = automation
  }

  private static func peers(_ list: String?, own: Endpoint) throws(UsageError) -> [Endpoint] {
    guard let list else { return [] }
    var peers: [Endpoint] = []
    for peer in try NodeAddressParser.endpoints(list, of: "--peers") {
      // A repeated address is probably a typo. The cluster would then wait for the wrong set of nodes.
      guard !peers.contains(peer) else { throw UsageError("--peers names \(peer) twice") }
      peers.append(peer)
    }
    peers.removeAll { $0 == own }
    let membersMax = Configuration.memberLimit
    guard peers.count < membersMax else {
      throw UsageError("--peers names \(peers.count) other nodes; a cluster has at most \(membersMax) nodes")
    }
    if !peers.isEmpty { try requireDialable(own) }
    return peers
  }

  /// Peers identify a node by its --ip, and dial that address.
  private static func requireDialable(_ own: Endpoint) throws(UsageError) {
    guard !["0.0.0.0", "::"].contains(own.host) else {
      throw UsageError(
        "--ip \(own) is not an address that peers can dial; use the one that they list in --peers, and to listen everywhere, add "
          + "--listen \(own)")
    }
  }

  /// Clients split the announcement of a new master at its spaces.
  private static func masterName(_ name: String) throws(UsageError) -> String {
    guard (1...128).contains(name.utf8.count), name.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) else {
      throw UsageError("--master-name is '\(name)'; it must be 1 to 128 ASCII characters without spaces")
    }
    return name
  }

  private mutating func readStore(_ options: NodeCommandOptions) throws(UsageError) {
    let chosen = try Self.store(options)
    (settings.store, settings.isStoreChosen) = (chosen ?? .log, chosen != nil)
    let path = try options.volume.map(ArgumentParsing.path) ?? settings.volume.path
    guard !path.isEmpty else { throw UsageError("--volume is empty; it must name a directory") }
    // A directory that exists may hold the node's data.
    guard !Self.hasVariable(path) || access(path, F_OK) == 0 else {
      throw UsageError(
        "--volume is '\(path)', but raftnode expands no variables, so the node would start empty in a new directory of that "
          + "name. Write the whole path; if that name is meant, create the directory first")
    }
    (settings.volume.path, givenVolume, settings.isVolumeChosen) = (path, path, options.volume != nil)
  }

  /// Returns whether a path has something like `$HOME`, `${HOME}` or `$(HOME)`.
  private static func hasVariable(_ path: String) -> Bool {
    zip(path, path.dropFirst()).contains { $0 == "$" && ($1.isLetter || "_{(".contains($1)) }
  }

  /// Returns nil if the options name no store.
  private static func store(_ options: NodeCommandOptions) throws(UsageError) -> StoreName? {
    let flag = options.databaseFlag ? "-d" : options.database.map { _ in "--database" }
    switch (options.store.map(ArgumentParsing.word), flag) {
    case (nil, _) where options.database?.isEmpty == false:
      throw UsageError(
        "--database takes a name ('\(options.database ?? "")') only with --store database")
    case (nil, _): return flag == nil ? nil : .database
    case (let word?, _):
      guard let store = StoreName(rawValue: word) else {
        throw UsageError("--store is '\(word)'; it must be log, database or memory")
      }
      if let flag, store != .database {
        throw UsageError("--store \(word) and \(flag) contradict each other; use only one")
      }
      return store
    }
  }
}
