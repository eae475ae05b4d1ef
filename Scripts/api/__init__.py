"""The reference of the libraries, and the check against the previous release, which `make api` runs."""
