"""Compares a build with the lists of the releases. `Scripts/check-api.py` is the program."""
