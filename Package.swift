// swift-tools-version:6.3
import PackageDescription

/// Warnings are errors in our CI alone. The variable `CI` would also be set in that of a program which uses us.
let warnings: [SwiftSetting] =
  Context.environment["RAFT_STRICT"] == nil ? [] : [.treatAllWarnings(as: .error)]

let settings: [SwiftSetting] =
  [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
    // The checks for overlapping accesses would take a tenth of a request. Debug builds, and so the tests, keep them.
    .unsafeFlags(["-enforce-exclusivity=unchecked"], .when(configuration: .release)),
  ] + warnings

/// The modules that come from other packages, or depend on a trait.
let outside: [String: Target.Dependency] = [
  "ArgumentParser": .product(name: "ArgumentParser", package: "swift-argument-parser"),
  "RaftCRocksDB": .target(name: "RaftCRocksDB", condition: .when(traits: ["RocksDB"])),
  "CoreMetrics": .product(name: "CoreMetrics", package: "swift-metrics"),
  "DequeModule": .product(name: "DequeModule", package: "swift-collections"),
  "HeapModule": .product(name: "HeapModule", package: "swift-collections"),
  "InMemoryTracing": .product(name: "InMemoryTracing", package: "swift-distributed-tracing"),
  "Logging": .product(name: "Logging", package: "swift-log"),
  "MetricsTestKit": .product(name: "MetricsTestKit", package: "swift-metrics"),
  "ServiceLifecycle": .product(name: "ServiceLifecycle", package: "swift-service-lifecycle"),
  "Tracing": .product(name: "Tracing", package: "swift-distributed-tracing"),
]

/// The modules that come with another one. SwiftPM rebuilds a target only when one of its direct dependencies changes, so
/// it must depend on these too. Otherwise, it would keep the old layout of their types.
let reexports: [Substring: [Substring]] = [
  "RaftTyped": ["RaftStateMachine"],
  "RaftClient": ["RaftStateMachine", "RaftTyped"],
  "RaftReplica": ["RaftStateMachine", "RaftTyped", "RaftClient"],
  "RaftServer": ["RaftStateMachine", "RaftTyped", "RaftClient", "RaftReplica"],
  "RaftKVMachine": ["RaftStateMachine"],
  "RaftKV": ["RaftKVClient", "RaftKVExport", "RaftKVSupport"],
  "RaftTesting": ["RaftTestCluster"],
  "RaftTwin": ["RaftKVModel"],
]

func dependencies(_ imports: String) -> [Target.Dependency] {
  let names = Set(imports.split(separator: " ").flatMap { [$0] + reexports[$0, default: []] })
  return names.sorted().map { outside[String($0)] ?? .target(name: String($0)) }
}

/// Returns the name of the target in a folder. A program and all packages that it uses share one set of target
/// names, so each of ours starts with "Raft". Counter-example: with a target named `CSystem`, as in swift-system, no
/// program could use both raftnode and SwiftNIO.
func name(_ path: String) -> String {
  let folder = String(path.split(separator: "/").last ?? "")
  if folder.lowercased().hasPrefix("raft") { return folder }
  return (folder.first?.isLowercase == true ? "raft" : "Raft") + folder
}

/// Swift Build fails with these flags, so they are only for Scripts/build.sh, which uses the native build system.
let wholeModule =
  Context.environment["RAFTNODE_NATIVE"] == nil
  ? [] : ["-whole-module-optimization", "-num-threads", "2", "-disable-batch-mode"]

/// Compiles a module as a whole also in a debug build. That takes a quarter less time, and two fifths less for tests,
/// whose macros are otherwise expanded twice. But an edit compiles the module again.
let asWhole = SwiftSetting.unsafeFlags(wholeModule, .when(configuration: .debug))

let optimizedWithAssertions = ["-O", "-assert-config", "Debug"]

/// Returns the settings with which a module saves time in builds and tests.
func shortcuts(_ path: String) -> [SwiftSetting] {
  // Its loops over bytes would otherwise take much of the time of every test.
  if name(path) == "RaftSystem" {
    return [.unsafeFlags(optimizedWithAssertions + wholeModule, .when(configuration: .debug))]
  }
  guard let edited = Context.environment["RAFTNODE_EDITED"] else {
    // In these, an edit compiles only the files that it affects. The others take seconds as a whole.
    return ["RaftReplica", "RaftKVMachine", "RaftKV", "RaftOperator"].contains(name(path)) ? [] : [asWhole]
  }
  // For `make optimized`: an edit in the named module compiles only its own file, and the subcommands compile quickly.
  if name(path) == edited {
    return [.unsafeFlags(["-no-whole-module-optimization", "-incremental", "-enable-batch-mode"])]
  }
  let tools = ["RaftOperator", "RaftImport", "RaftKVClient", "RaftProcess", "RaftProvisioning", "raftnode"]
  return tools.contains(name(path)) ? [.unsafeFlags(["-Onone"])] : []
}

/// Returns the settings with which Tests/Tools/fuzz/instrument.sh counts lines and guides libFuzzer.
func instruments(_ path: String) -> [SwiftSetting] {
  guard Context.environment["RAFTNODE_INSTRUMENTED"] != nil else { return [] }
  let counted = ["-sanitize=fuzzer", "-profile-generate", "-profile-coverage-mapping"]
  switch name(path) {
  case "RaftKVMachine": return [.unsafeFlags(counted)]
  // Without optimization, it would take most of the search's time.
  case "RaftScript": return [.unsafeFlags(optimizedWithAssertions + counted)]
  case "raftfuzz": return [.define("LIBFUZZER")]
  default: return []
  }
}

/// Embedded files become arrays of bytes, so a program needs no bundle beside it.
func library(_ path: String, _ imports: String, embedding files: [String] = []) -> Target {
  .target(
    name: name(path), dependencies: dependencies(imports), path: path,
    resources: files.map { .embedInCode($0) }, swiftSettings: settings + shortcuts(path) + instruments(path))
}

func program(_ path: String, _ imports: String) -> Target {
  .executableTarget(
    name: name(path), dependencies: dependencies(imports), path: path,
    swiftSettings: settings + shortcuts(path) + instruments(path))
}

/// Keep a module of tests small: the time for its macros grows with the square of their number.
///
/// With `isLarge`, an edit compiles only the files that it affects, because the module would take a minute.
func tests(_ folder: String, _ imports: String, exclude: [String] = [], isLarge: Bool = false) -> Target {
  .testTarget(
    name: name(folder), dependencies: dependencies(imports + " RaftTestSupport"), path: "Tests/" + folder,
    exclude: exclude,
    swiftSettings: settings + (isLarge ? [] : [asWhole]))
}

/// SwiftPM links all tests into one program. To build fewer, a script lists their folders in `RAFTNODE_TESTS`.
/// They get the modules of `Tests` that they import.
func wanted(_ targets: [Target]) -> [Target] {
  guard let folders = Context.environment["RAFTNODE_TESTS"] else { return targets }
  var names = Set(folders.split(separator: " ").map { name(String($0)) })
  for target in targets where names.contains(target.name) {
    for case .targetItem(let name, _) in target.dependencies { names.insert(name) }
  }
  return targets.filter { !$0.isTest || names.contains($0.name) }
}

/// The entry point with which Scripts/build.sh needs no index. Tests/Runner/XCTMain.swift says why.
let runner: [Target] =
  Context.environment["RAFTNODE_RUNNER"] == nil
  ? [] : [.testTarget(name: "RaftTestRunner", path: "Tests/Runner/Module")]

/// Programs that use us may choose a later version. Our releases use exactly this one, so that a tag builds what was tested.
func dependency(_ url: String, _ version: Version) -> Package.Dependency {
  Context.environment["RAFTNODE_PINNED"] == nil
    ? .package(url: url, from: version) : .package(url: url, exact: version)
}

let package = Package(
  name: "raftnode",
  // `Mutex` and `UInt128` need macOS 15.
  platforms: [.macOS(.v15)],
  products: [
    .library(name: "RaftCore", type: .static, targets: ["RaftCore"]),
    .library(name: "RaftStore", targets: ["RaftStore"]),
    .library(name: "RaftStoreConformance", targets: ["RaftStoreConformance"]),
    .library(name: "RaftTransport", targets: ["RaftTransport"]),
    .library(name: "RaftClient", targets: ["RaftClient"]),
    .library(name: "RaftReplica", targets: ["RaftReplica"]),
    .library(name: "RaftServer", targets: ["RaftServer"]),
    .library(name: "RaftService", targets: ["RaftService"]),
    .library(name: "RaftKV", targets: ["RaftKV"]),
    // Programs that name only this product can import RaftServer too.
    .library(name: "RaftSimulation", targets: ["RaftSimulation", "RaftServer"]),
    .library(name: "RaftTestCluster", targets: ["RaftTestCluster"]),
    .library(name: "RaftTesting", targets: ["RaftTesting"]),
    .executable(name: "raftnode", targets: ["raftnode"]),
    .executable(name: "raftsim", targets: ["raftsim"]),
  ],
  traits: [
    // The Swift Package Index has no librocksdb.
    .default(enabledTraits: Context.environment["SPI_BUILDER"] == nil ? ["RocksDB"] : []),
    .trait(name: "RocksDB", description: "Keep data on disk. Needs librocksdb."),
  ],
  dependencies: [
    dependency("https://github.com/apple/swift-argument-parser", "1.8.2"),
    dependency("https://github.com/apple/swift-collections", "1.6.0"),
    dependency("https://github.com/apple/swift-distributed-tracing", "1.7.3"),
    dependency("https://github.com/apple/swift-log", "1.16.2"),
    dependency("https://github.com/apple/swift-metrics", "2.13.0"),
    dependency("https://github.com/swift-server/swift-service-lifecycle", "2.13.0"),
  ],
  targets: wanted([
    // Each target names all modules that it may import, which `ModuleTests` checks. It also names those whose
    // types it gets through others, because SwiftPM only rebuilds a target when a named module changes.

    // The library, from the bottom up.
    .target(name: "RaftCore", swiftSettings: settings + [.strictMemorySafety()]),
    library("Sources/RaftStore", "RaftCore RaftSystem RaftChecksum RaftCRocksDB"),
    library("Sources/RaftTransport", "RaftCore RaftSystem RaftChecksum RaftCOpenSSL HeapModule"),
    library("Sources/Library/RaftStateMachine", "RaftCore RaftStore RaftSystem"),
    library("Sources/Library/RaftTyped", "RaftCore RaftStore RaftStateMachine RaftSystem RaftText"),
    library(
      "Sources/Library/RaftClient", "RaftCore RaftTransport RaftStateMachine RaftTyped RaftSystem DequeModule"
    ),
    library(
      "Sources/Library/RaftReplica",
      "RaftCore RaftStore RaftTransport RaftStateMachine RaftTyped RaftClient RaftSystem RaftChecksum RaftDigest RaftJSON RaftText DequeModule"
    ),
    library(
      "Sources/Library/RaftBackup",
      "RaftCore RaftStore RaftTransport RaftDigest RaftJSON RaftText RaftSystem RaftChecksum RaftCOpenSSL"),
    library(
      "Sources/Library/RaftServer",
      "RaftCore RaftStore RaftTransport RaftReplica RaftSystem RaftBackup RaftDigest RaftJSON RaftText",
      embedding: [
        "page.html", "page.css", "basics.js", "text.js", "charts.js", "cluster.js", "teams.js", "api.js",
        "tree.js", "value.js", "editor.js", "main.js",
      ].map {
        "Page/" + $0
      }),
    // For Swift servers. It is apart from the rest, so that the executable doesn't link these packages.
    library(
      "Sources/Library/RaftService",
      "RaftCore RaftStore RaftTransport RaftServer RaftLogging CoreMetrics Logging ServiceLifecycle Tracing"),

    // The key-value store, and its launcher.
    library("Sources/KeyValue/RaftScript", "RaftCore RaftSystem"),
    library("Sources/KeyValue/RaftRDB", "RaftCore RaftText RaftJSON"),
    library(
      "Sources/KeyValue/RaftKVMachine",
      "RaftCore RaftStore RaftStateMachine RaftSystem RaftScript RaftJSON RaftText RaftRDB RaftDigest DequeModule"
    ),
    library(
      "Sources/KeyValue/RaftKVSupport",
      "RaftCore RaftKVMachine RaftDigest RaftJSON RaftText RaftCOpenSSL"),
    library(
      "Sources/KeyValue/RaftKVExport",
      "RaftCore RaftStore RaftReplica RaftKVMachine RaftSystem RaftJSON RaftText RaftRDB"),
    library(
      "Sources/KeyValue/RaftKVClient",
      "RaftCore RaftTransport RaftReplica RaftKVMachine RaftSystem RaftDigest RaftJSON RaftText DequeModule"),
    library(
      "Sources/KeyValue/RaftKV",
      "RaftCore RaftStore RaftTransport RaftServer RaftKVMachine RaftKVClient RaftKVExport RaftKVSupport RaftSystem RaftBackup RaftDigest RaftJSON RaftText DequeModule",
      embedding: ["HTTP/openapi.yaml"]),
    program(
      "Sources/raftnode",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftKVSupport RaftDigest RaftJSON RaftSystem RaftProcess RaftOperator RaftImport RaftProvisioning ArgumentParser Logging"
    ),

    // The modules that support both.
    .systemLibrary(name: "RaftCSystem", path: "Sources/Support/RaftCSystem"),
    .systemLibrary(
      name: "RaftCRocksDB", path: "Sources/Support/RaftCRocksDB", pkgConfig: "rocksdb",
      providers: [.apt(["librocksdb-dev"]), .brew(["rocksdb"])]),
    .systemLibrary(
      name: "RaftCOpenSSL", path: "Sources/Support/RaftCOpenSSL", pkgConfig: "openssl",
      providers: [.apt(["libssl-dev"]), .brew(["openssl@3"])]),
    .systemLibrary(name: "RaftCZlib", path: "Sources/Support/RaftCZlib", providers: [.apt(["zlib1g-dev"])]),
    library("Sources/Support/RaftSystem", "RaftCSystem"),
    library("Sources/Support/RaftChecksum", "RaftCore RaftCSystem"),
    library("Sources/Support/RaftText", "RaftCore"),
    library("Sources/Support/RaftJSON", "RaftCore RaftText"),
    library("Sources/Support/RaftDigest", "RaftCore RaftText RaftCOpenSSL"),
    library("Sources/Support/RaftLogging", "RaftCore RaftReplica Logging"),

    // The parts of the executable besides the node.
    library("Sources/Tools/RaftBench", "RaftCore RaftTransport RaftSystem RaftJSON"),
    library(
      "Sources/Tools/RaftProcess",
      "RaftCore RaftTransport RaftReplica RaftKVClient RaftKVMachine RaftJSON RaftText RaftSystem RaftLogging Logging"
    ),
    library(
      "Sources/Tools/RaftOperator",
      "RaftCore RaftStore RaftTransport RaftServer RaftKVClient RaftKVMachine RaftKVExport RaftKVSupport RaftJSON RaftText RaftSystem RaftBackup RaftDigest RaftRDB RaftBench RaftProcess ArgumentParser"
    ),
    library(
      "Sources/Tools/RaftImport",
      "RaftCore RaftStore RaftTransport RaftServer RaftReplica RaftKVClient RaftKVMachine RaftKVExport RaftKVSupport RaftJSON RaftText RaftSystem RaftBackup RaftRDB RaftCZlib RaftProcess RaftOperator ArgumentParser"
    ),
    library(
      "Sources/Tools/RaftProvisioning",
      "RaftCore RaftStore RaftTransport RaftServer RaftKVClient RaftKVMachine RaftKVSupport RaftDigest RaftText RaftSystem RaftBackup RaftProcess RaftOperator ArgumentParser Logging"
    ),

    library(
      "Testing/RaftSimulation",
      "RaftCore RaftStore RaftTransport RaftReplica RaftStoreConformance"),
    library(
      "Testing/RaftTestCluster", "RaftCore RaftStore RaftTransport RaftReplica RaftSystem RaftSimulation"),
    library("Testing/RaftTesting", "RaftCore RaftTransport RaftServer RaftKV RaftKVMachine RaftTestCluster"),
    library("Testing/RaftStoreConformance", "RaftCore RaftStore"),
    library("Testing/RaftExplorer", "RaftCore RaftStore RaftTransport RaftReplica"),
    library(
      "Testing/RaftNodeSimulation",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftJSON RaftText RaftSystem RaftChecksum RaftBackup RaftOperator RaftProvisioning RaftSimulation RaftTesting"
    ),
    program(
      "Testing/raftsim",
      "RaftCore RaftServer RaftSystem RaftSimulation RaftTesting RaftNodeSimulation RaftExplorer ArgumentParser"
    ),
    library("Testing/RaftKVModel", "RaftCore RaftStore RaftKVMachine"),
    library(
      "Testing/RaftTwin", "RaftCore RaftStore RaftServer RaftKV RaftKVMachine RaftKVModel RaftJSON RaftSystem"
    ),
    program(
      "Testing/raftfuzz",
      "RaftCore RaftTransport RaftServer RaftKV RaftKVMachine RaftJSON RaftRDB RaftSystem RaftTwin ArgumentParser"
    ),

    program("Benchmarks/bench-codable", "RaftCore RaftStore RaftServer RaftSystem"),
    program("Benchmarks/bench-failover", "RaftCore RaftTransport RaftServer RaftTesting"),
    program("Benchmarks/bench-sketches", "RaftCore RaftKV RaftKVMachine RaftJSON ArgumentParser"),
    program("Benchmarks/bench-store", "RaftCore RaftStore RaftBench ArgumentParser"),

    program("Examples/DurableDriver", "RaftCore"),
    program("Examples/BringYourOwnTransport", "RaftCore"),
    program("Examples/BringYourOwnStore", "RaftCore RaftStore RaftReplica RaftStoreConformance"),
    program("Examples/CustomStateMachine", "RaftCore RaftReplica"),
    program("Examples/KeyValueExample", "RaftCore RaftServer RaftKV"),
    program("Examples/SimulateYourMachine", "RaftCore RaftReplica RaftSimulation"),
    program("Examples/ClusterWithKey", "RaftCore RaftTransport RaftReplica"),
    program("Examples/RemoteLedger", "RaftCore RaftTransport RaftReplica"),
    program("Examples/StandbySite", "RaftCore RaftReplica"),
    program("Examples/SeatBooking", "RaftCore RaftReplica"),
    program("Examples/Escrow", "RaftCore RaftReplica"),
    program("Examples/Ledger", "RaftCore RaftStore RaftReplica"),
    program("Examples/RollingUpgrade/ShopVersion1", "RaftCore RaftReplica"),
    program("Examples/RollingUpgrade/ShopVersion2", "RaftCore RaftReplica"),
    program("Examples/ReadmeExample", "RaftCore RaftReplica"),

    // Two builds of one program, which a scenario test upgrades from one to the other.
    program("Tests/Programs/ShopWithBug", "RaftCore RaftServer"),
    program("Tests/Programs/ShopWithFix", "RaftCore RaftServer"),

    // It replaces `malloc`, so only tests may use it.
    .target(name: "RaftAllocationCounter", path: "Benchmarks/Sources/AllocationCounter"),
    .testTarget(name: "RaftTestSupport", path: "Tests/TestSupport", swiftSettings: settings + [asWhole]),
    tests("RaftCoreTests", "RaftCore", exclude: ["Scripts"]),
    tests("RaftStoreTests", "RaftCore RaftStore RaftSystem RaftChecksum RaftStoreConformance"),
    tests("RaftTransportTests", "RaftCore RaftTransport RaftSystem"),
    tests("ReplicaSupport", "RaftCore RaftStore RaftTransport RaftReplica RaftTestCluster"),
    tests(
      "RaftReplicaTests",
      "RaftCore RaftStore RaftTransport RaftReplica RaftJSON RaftTestCluster RaftReplicaSupport"),
    tests(
      "RaftTypedTests",
      "RaftCore RaftStore RaftTransport RaftReplica RaftJSON RaftTestCluster RaftReplicaSupport"),
    tests(
      "RaftServerTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftJSON RaftTestCluster RaftReplicaSupport"),
    tests(
      "RaftServiceTests",
      "RaftCore RaftServer RaftService CoreMetrics Logging MetricsTestKit ServiceLifecycle Tracing InMemoryTracing"
    ),
    tests("KVMachineSupport", "RaftCore RaftStore RaftKVMachine RaftKVSupport"),
    tests(
      "RaftKVMachineTests",
      "RaftCore RaftStore RaftKVMachine RaftJSON RaftText RaftRDB RaftDigest RaftSystem RaftKVModel RaftKVSupport RaftKVMachineSupport"
    ),
    tests(
      "RaftKVCommandTests",
      "RaftCore RaftStore RaftKVMachine RaftJSON RaftText RaftRDB RaftDigest RaftSystem RaftKVSupport RaftKVMachineSupport RaftAllocationCounter",
      exclude: ["Transcripts"]),
    tests(
      "RaftKVTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftJSON RaftText RaftRDB RaftBackup RaftDigest RaftSystem RaftTwin RaftTesting RaftKVMachineSupport"
    ),
    tests(
      "RaftKVStoreTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftJSON RaftSystem RaftTesting RaftKVMachineSupport"
    ),
    tests(
      "RaftNodeTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftDigest RaftJSON raftnode RaftSystem RaftLogging RaftProcess RaftOperator RaftImport RaftProvisioning ArgumentParser Logging"
    ),
    tests("RaftTextTests", "RaftCore RaftJSON RaftText"),
    tests("RaftScriptTests", "RaftCore RaftScript"),
    tests("RaftRDBTests", "RaftCore RaftRDB", exclude: ["Files"]),
    tests("RaftBackupTests", "RaftCore RaftStore RaftBackup RaftDigest RaftText"),
    tests(
      "RaftOperatorTests",
      "RaftCore RaftTransport RaftServer RaftKV RaftKVMachine RaftJSON RaftText RaftSystem RaftBench RaftProcess RaftOperator ArgumentParser"
    ),
    tests(
      "RaftSimulationTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftSimulation RaftTesting RaftExplorer"
    ),
    tests(
      "RaftNodeSimulationTests",
      "RaftCore RaftServer RaftKVMachine RaftJSON RaftSimulation RaftTesting RaftNodeSimulation"),
    tests("RaftBenchTests", "RaftCore RaftTransport RaftBench"),
    // These tests run the package's programs. If they named them, they would have to wait for them to compile.
    tests("SmokeTests", ""),
    tests(
      "EndToEndTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftKVMachine RaftSimulation RaftSmokeTests",
      exclude: [
        "Programs", "Redis/cases", "Redis/differences.txt", "Redis/differences-owner.txt",
        "Redis/differences-redis-py.txt",
      ],
      isLarge: true),
    tests("StyleTests", ""),
  ]) + runner
)
