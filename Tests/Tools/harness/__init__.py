"""Real nodes and their clients, for scripts."""
