"""The sweep of `sim --exhaustive`: every network partition in every quorum mode."""
