"""The check that a team gets the same replies and messages whether or not its neighbor is active."""
