"""Mutation testing: bugs that are planted in the code, and the checks that must catch them."""
