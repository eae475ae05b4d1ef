"""Unmodified programs that keep their state in Redis. `judge.py` compares what they do on Redis and on raftnode."""
