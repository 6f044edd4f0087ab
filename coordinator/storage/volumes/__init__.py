"""Cluster Shared Volumes: operator requests, settings, checks and events. Start with `plans`."""
