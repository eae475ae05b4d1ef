version: 1
builder:
  configs:
    - documentation_targets: [RaftServer, RaftReplica, RaftTyped, RaftClient, RaftStateMachine, RaftService, RaftKV, RaftKVClient, RaftCore, RaftStore, RaftTransport, RaftSimulation, RaftTesting, RaftTestCluster]
      platform: linux
