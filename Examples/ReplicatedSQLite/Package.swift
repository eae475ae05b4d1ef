// swift-tools-version:6.2
import PackageDescription

let package = Package(
  name: "ReplicatedSQLite",
  platforms: [.macOS(.v15)],
  dependencies: [
    .package(name: "raftnode", path: "../.."),
    .package(url: "https://github.com/groue/GRDB.swift", from: "7.10.0"),
  ],
  targets: [
    .target(
      name: "SQLiteMachine",
      dependencies: [
        .product(name: "RaftServer", package: "raftnode"),
        .product(name: "GRDB", package: "GRDB.swift"),
        .product(name: "GRDBSQLite", package: "GRDB.swift"),
      ]),
    .executableTarget(name: "ReplicatedSQLite", dependencies: ["SQLiteMachine"]),
    .testTarget(
      name: "SQLiteMachineTests",
      dependencies: ["SQLiteMachine", .product(name: "RaftSimulation", package: "raftnode")], path: "Tests"),
  ]
)
