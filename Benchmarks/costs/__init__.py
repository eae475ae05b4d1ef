"""Counts what a request costs. See Docs/internals/profiling.md."""
