// Because of this export, programs only need `import RaftService`.
@_exported import RaftServer
