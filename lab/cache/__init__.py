"""Keeps the lab of a fixture between test runs, so that its set-up runs only once.

Start with `keeping`, which stores a running lab and starts a copy of a stored one. `conditions`
decides whether an entry is stale, `entries` is the cache's folder, and `archive` an entry's data.
"""
