"""Makes a released executable record its log, its replies and its files."""
