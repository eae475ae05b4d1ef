"""Compares whole conversations with this version and with earlier releases."""
