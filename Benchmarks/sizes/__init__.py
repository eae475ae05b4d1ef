"""What requests cost when the data outgrows the cache."""
