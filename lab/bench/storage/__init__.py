"""Benchmarks of a guest's disk: its throughput and pauses, and a migration beside it."""
