// Because of these exports, programs only need `import RaftKV`.
@_exported import RaftJSON
@_exported import RaftKVMachine
