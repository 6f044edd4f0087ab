"""Samples a running guest's writes for a migration forecast. See sampler.py."""
