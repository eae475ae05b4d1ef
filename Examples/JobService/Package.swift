// swift-tools-version:6.2
import PackageDescription

let package = Package(
  name: "JobService",
  platforms: [.macOS(.v15)],
  dependencies: [
    .package(name: "raftnode", path: "../.."),
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.0"),
  ],
  targets: [
    .executableTarget(
      name: "JobService",
      dependencies: [
        .product(name: "RaftService", package: "raftnode"),
        .product(name: "Hummingbird", package: "hummingbird"),
      ], path: "Sources"),
    .testTarget(
      name: "JobServiceTests",
      dependencies: ["JobService", .product(name: "RaftTestCluster", package: "raftnode")], path: "Tests"),
  ]
)
