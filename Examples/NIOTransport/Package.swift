// swift-tools-version:6.2
import PackageDescription

let package = Package(
  name: "NIOTransport",
  platforms: [.macOS(.v15)],
  dependencies: [
    .package(name: "raftnode", path: "../..", traits: []),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.0"),
  ],
  targets: [
    .executableTarget(
      name: "NIOTransport",
      dependencies: [
        .product(name: "RaftServer", package: "raftnode"),
        .product(name: "RaftTransport", package: "raftnode"),
        .product(name: "NIOCore", package: "swift-nio"),
        .product(name: "NIOPosix", package: "swift-nio"),
      ], path: "Sources")
  ]
)
