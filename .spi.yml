version: 1
builder:
  configs:
    - documentation_targets: [RaftServer, RaftService, RaftKV, RaftCore, RaftStore, RaftTransport, RaftSimulation, RaftTesting]
      platform: linux
