// swift-tools-version:6.2
import PackageDescription

/// Warnings are errors in CI, and stay warnings while one is writing.
let warnings: [SwiftSetting] = Context.environment["CI"] == nil ? [] : [.treatAllWarnings(as: .error)]

let settings: [SwiftSetting] =
  [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
  ] + warnings

/// The modules that come from other packages, or depend on a trait.
let outside: [String: Target.Dependency] = [
  "ArgumentParser": .product(name: "ArgumentParser", package: "swift-argument-parser"),
  "CRocksDB": .target(name: "CRocksDB", condition: .when(traits: ["RocksDB"])),
  "DequeModule": .product(name: "DequeModule", package: "swift-collections"),
  "Logging": .product(name: "Logging", package: "swift-log"),
]

func dependencies(_ imports: String) -> [Target.Dependency] {
  imports.split(separator: " ").map { outside[String($0)] ?? .target(name: String($0)) }
}

func name(_ path: String) -> String { String(path.split(separator: "/").last ?? "") }

func library(_ path: String, _ imports: String) -> Target {
  .target(name: name(path), dependencies: dependencies(imports), path: path, swiftSettings: settings)
}

func program(_ path: String, _ imports: String) -> Target {
  .executableTarget(
    name: name(path), dependencies: dependencies(imports), path: path, swiftSettings: settings)
}

func tests(_ name: String, _ imports: String, exclude: [String] = []) -> Target {
  .testTarget(name: name, dependencies: dependencies(imports), exclude: exclude, swiftSettings: settings)
}

/// For `make docs` alone: every other build would compile the plugin first.
let documentation: [Package.Dependency] =
  Context.environment["RAFTNODE_DOCS"] == nil
  ? [] : [.package(url: "https://github.com/swiftlang/swift-docc-plugin", from: "1.5.0")]

let package = Package(
  name: "raftnode",
  products: [
    .library(name: "RaftCore", type: .static, targets: ["RaftCore"]),
    .library(name: "RaftStore", targets: ["RaftStore"]),
    .library(name: "RaftStoreConformance", targets: ["RaftStoreConformance"]),
    .library(name: "RaftTransport", targets: ["RaftTransport"]),
    .library(name: "RaftServer", targets: ["RaftServer"]),
    .library(name: "RaftKV", targets: ["RaftKV"]),
    .library(name: "RaftSimulation", targets: ["RaftSimulation"]),
    .executable(name: "raftnode", targets: ["raftnode"]),
    .executable(name: "raftsim", targets: ["raftsim"]),
  ],
  traits: [
    // The Swift Package Index has no librocksdb.
    .default(enabledTraits: Context.environment["SPI_BUILDER"] == nil ? ["RocksDB"] : []),
    .trait(name: "RocksDB", description: "Keep data on disk. Needs librocksdb."),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-collections", from: "1.6.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
  ] + documentation,
  targets: [
    // Each target names all modules that it may import, which `ModuleTests` checks. It also names those whose
    // types it gets through others, because SwiftPM only rebuilds a target when a named module changes.

    // The system, from the bottom up.
    .target(name: "RaftCore", swiftSettings: settings + [.strictMemorySafety()]),
    library("Sources/RaftStore", "RaftCore RaftSystem CRocksDB"),
    library("Sources/RaftTransport", "RaftCore RaftSystem COpenSSL"),
    library("Sources/RaftServer", "RaftCore RaftStore RaftTransport RaftSystem DequeModule"),
    library(
      "Sources/RaftKV",
      "RaftCore RaftStore RaftTransport RaftServer RaftSystem RaftBackup RaftScript COpenSSL DequeModule"),
    program(
      "Sources/raftnode",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftSystem RaftProcess RaftOperator ArgumentParser Logging"
    ),

    // The modules that support it.
    .systemLibrary(name: "CSystem", path: "Sources/Support/CSystem"),
    .systemLibrary(
      name: "CRocksDB", path: "Sources/Support/CRocksDB", pkgConfig: "rocksdb",
      providers: [.apt(["librocksdb-dev"])]),
    .systemLibrary(
      name: "COpenSSL", path: "Sources/Support/COpenSSL", pkgConfig: "openssl",
      providers: [.apt(["libssl-dev"])]),
    library("Sources/Support/RaftSystem", "RaftCore CSystem"),
    library("Sources/Support/RaftScript", "RaftCore RaftSystem"),
    library("Sources/Support/RaftBackup", "RaftCore RaftStore RaftSystem COpenSSL"),
    library("Sources/Support/RaftProcess", "RaftCore RaftTransport RaftServer RaftKV RaftSystem Logging"),
    library(
      "Sources/Support/RaftOperator",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftSystem RaftBackup RaftBench RaftProcess ArgumentParser"
    ),

    library("Testing/RaftSimulation", "RaftCore RaftStore RaftTransport RaftServer"),
    library("Testing/RaftStoreConformance", "RaftCore RaftStore"),
    library("Testing/RaftExplorer", "RaftCore RaftStore RaftTransport RaftServer"),
    program("Testing/raftsim", "RaftCore RaftServer RaftSystem RaftSimulation RaftExplorer ArgumentParser"),
    program("Testing/raftfuzz", "RaftCore RaftTransport RaftServer RaftKV RaftSystem ArgumentParser"),

    library("Benchmarks/RaftBench", "RaftCore RaftTransport RaftSystem"),
    program("Benchmarks/bench-sketches", "RaftCore RaftKV ArgumentParser"),
    program("Benchmarks/bench-store", "RaftCore RaftStore RaftBench ArgumentParser"),

    program("Examples/BringYourOwnTransport", "RaftCore"),
    program("Examples/BringYourOwnStore", "RaftCore RaftStore RaftServer RaftStoreConformance"),
    program("Examples/CustomStateMachine", "RaftCore RaftServer"),
    program("Examples/SimulateYourMachine", "RaftCore RaftServer RaftSimulation"),
    program("Examples/ReadmeExample", "RaftCore RaftServer"),

    tests("RaftCoreTests", "RaftCore", exclude: ["Scripts"]),
    tests("RaftStoreTests", "RaftCore RaftStore RaftSystem RaftStoreConformance"),
    tests("RaftTransportTests", "RaftCore RaftTransport RaftSystem"),
    tests("RaftServerTests", "RaftCore RaftStore RaftTransport RaftServer"),
    tests("RaftKVTests", "RaftCore RaftStore RaftTransport RaftServer RaftKV RaftBackup"),
    tests(
      "RaftNodeTests",
      "RaftCore RaftStore RaftTransport RaftServer RaftKV raftnode RaftProcess RaftOperator ArgumentParser Logging"
    ),
    tests("RaftScriptTests", "RaftCore RaftScript"),
    tests("RaftBackupTests", "RaftCore RaftBackup"),
    tests(
      "RaftOperatorTests",
      "RaftCore RaftTransport RaftServer RaftKV RaftBench RaftProcess RaftOperator ArgumentParser"),
    tests("RaftSimulationTests", "RaftCore RaftServer RaftSimulation RaftExplorer"),
    tests("RaftBenchTests", "RaftCore RaftTransport RaftBench"),
    // These tests run the package's programs. If they named them, they would have to wait for them to compile.
    tests(
      "EndToEndTests", "RaftCore RaftTransport RaftSimulation",
      exclude: ["Programs", "Redis/cases", "Redis/differences.txt", "Redis/differences-redis-py.txt"]),
    tests("StyleTests", ""),
  ]
)
