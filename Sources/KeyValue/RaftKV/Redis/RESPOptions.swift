/// The limits of the Redis protocol. Everything that a client can make grow has one.
package struct RESPOptions: Hashable, Sendable {
  /// The maximum size of a key in bytes. Default 4 KiB.
  package var keyBytesMax = 4 << 10
  /// The maximum size of a value or any other argument in bytes. Default 64 MiB.
  package var valueBytesMax = 64 << 20
  /// The maximum size of the requests held for one connection in bytes. Default 4 MiB. Beyond the limit, the
  /// node stops reading from the connection.
  package var requestBytesMax = 4 << 20
  /// The same limit while the client doesn't read its answers, in bytes. Default 128 MiB.
  package var pipelineBytesMax = 128 << 20
  /// The maximum size of a group of commands that run together, in bytes. Default 512 KiB.
  package var groupBytesMax = 512 << 10
  /// The maximum number of commands that run together. Default 1,024.
  package var groupCountMax = 1_024
  /// The maximum number of commands in a transaction. Default 1,000,000. Together, they may have 128 MiB.
  package var transactionCountMax = 1_000_000
  /// The maximum number of watched keys on a connection. Default 10,000.
  package var watchedMax = 10_000
  /// The maximum size of unsent answers in bytes. Default 1 MiB. Beyond the limit, the node runs no further
  /// requests until the client has read some.
  package var outputBytesMax = 1 << 20
  /// The maximum time for a request to arrive, from its first byte to its last, in milliseconds. Default
  /// 10,000. A client that may send commands can take longer, unless the node needs its memory.
  package var receiveMillisecondsMax: UInt64 = 10_000

  package init() {}

}
