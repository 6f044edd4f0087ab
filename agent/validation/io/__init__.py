"""The measurements of cluster validation.

Start with `runner`, which dispatches to `inventory`, `connectivity` and `disk_tests`.
"""
