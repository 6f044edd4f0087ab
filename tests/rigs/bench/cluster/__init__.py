"""Benchmarks of heartbeats, and of large and old clusters."""
