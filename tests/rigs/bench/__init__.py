"""`make bench`: the benchmarks of hvlab's own parts. `table.py` lists them."""
