"""The default fabric: every program has its own addresses in 127/8."""
