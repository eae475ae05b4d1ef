"""The scenes of `life.py`, and the accounts that judge them."""
