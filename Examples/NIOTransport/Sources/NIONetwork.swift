import NIOCore
import NIOPosix
import RaftTransport

/// TCP through SwiftNIO.
struct NIONetwork: PeerNetwork {
  typealias Connection = NIOAsyncChannel<ByteBuffer, ByteBuffer>

  var group: MultiThreadedEventLoopGroup = .singleton

  func listen(at address: Endpoint) async throws -> NIOAsyncChannel<Connection, Never> {
    try await ServerBootstrap(group: group)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .childChannelOption(.socketOption(.so_keepalive), value: 1)
      .bind(host: address.host, port: Int(address.port), childChannelInitializer: wrap)
  }

  func accept(on listener: NIOAsyncChannel<Connection, Never>, running link: LinkRunner) async throws {
    try await withThrowingDiscardingTaskGroup { tasks in
      try await listener.executeThenClose { connections in
        for try await connection in connections { tasks.addTask { try? await run(link, on: connection) } }
      }
    }
  }

  func connect(to address: Endpoint, running link: LinkRunner) async throws {
    var bootstrap = ClientBootstrap(group: group).connectTimeout(.seconds(2))
    #if os(Linux)
    // TCP_USER_TIMEOUT. Without it, a connection may take minutes to recover from a partition.
    bootstrap = bootstrap.channelOption(.tcpOption(.init(rawValue: 18)), value: 5_000)
    #endif
    let connection = try await bootstrap.connect(
      host: address.host, port: Int(address.port), channelInitializer: wrap)
    try await run(link, on: connection)
  }

  /// Add your own handlers here, such as those of NIOSSL.
  @Sendable private func wrap(_ channel: any Channel) -> EventLoopFuture<Connection> {
    channel.eventLoop.makeCompletedFuture { try Connection(wrappingChannelSynchronously: channel) }
  }

  private func run(_ link: LinkRunner, on connection: Connection) async throws {
    try await connection.executeThenClose { input, output in
      await link.run(reading: input.map { Array($0.readableBytesView) }) { bytes in
        try await output.write(ByteBuffer(bytes: bytes))
      }
    }
  }
}
