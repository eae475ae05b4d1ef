// swift-tools-version:6.2
import PackageDescription

/// Warnings are errors in CI, but not during local development.
let warnings: [SwiftSetting] = Context.environment["CI"] == nil ? [] : [.treatAllWarnings(as: .error)]

let settings: [SwiftSetting] =
  [
    .swiftLanguageMode(.v6),
    .enableUpcomingFeature("ExistentialAny"),
    .enableUpcomingFeature("MemberImportVisibility"),
  ] + warnings

// The benchmarks have their own package, so that packages that depend on the library get neither them nor the
// instrumented `malloc`.
let package = Package(
  name: "Benchmarks",
  dependencies: [.package(name: "raftnode", path: "..")],
  targets: [
    .target(name: "AllocationCounter"),
    .executableTarget(
      name: "bench-tables", dependencies: [.product(name: "RaftServer", package: "raftnode")],
      swiftSettings: settings),
    .executableTarget(
      name: "bench-core",
      dependencies: [.product(name: "RaftCore", package: "raftnode"), "AllocationCounter"],
      swiftSettings: settings),
    .executableTarget(
      name: "bench-service", dependencies: [.product(name: "RaftReplica", package: "raftnode")],
      swiftSettings: settings),
    .executableTarget(
      name: "bench-library", dependencies: [.product(name: "RaftReplica", package: "raftnode")],
      swiftSettings: settings),
  ]
)
