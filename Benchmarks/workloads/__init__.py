"""What applications do with each type, beside a synced Redis: `make bench WHAT=workloads`."""
