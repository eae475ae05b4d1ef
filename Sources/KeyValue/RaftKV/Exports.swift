// Because of these exports, programs only need `import RaftKV`.
@_exported import RaftJSON
@_exported import RaftKVClient
@_exported import RaftKVMachine
@_exported import RaftServer
