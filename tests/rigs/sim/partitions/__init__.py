"""The sweep of `hvlab sim --exhaustive`: every network partition in every quorum mode."""
