// Because of this export, a program that is only a client needs only `import RaftClient`.
@_exported import RaftTyped
