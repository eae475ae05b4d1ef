"""The CPU time of every data command, beside Redis. Docs/internals/profiling.md has the method."""
