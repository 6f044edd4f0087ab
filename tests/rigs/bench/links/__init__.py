"""Migration benchmarks.

Start reading at `comparisons`, which defines the named comparisons, and `goals`, which defines the
performance goals.
"""
