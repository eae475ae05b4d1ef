"""Compares whole conversations with this version and with the previous release."""
