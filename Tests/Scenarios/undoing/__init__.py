"""Checks `raftnode import --undo` against a model. compare-undo.py runs it."""
