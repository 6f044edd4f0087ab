"""Answers questions about a user's own Windows cluster.

`rehearsal/` finds out what a PowerShell script does when the cluster fails under it, and `whatif/`
what a cluster's design does at each failure.
"""
