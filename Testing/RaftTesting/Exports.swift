// Because of these exports, tests only need `import RaftTesting`.
@_exported import RaftServer
@_exported import RaftTestCluster
