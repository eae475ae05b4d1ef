"""The judges of `raftnode import`, which `test-importing.py` runs."""
