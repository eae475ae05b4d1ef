// In version 0.2, the explorer was part of this module.
@_exported import RaftExplorer
