"""`hvlab demo`: eight self-checking steps on a running cluster.

Start at `steps.py`. `driver.py` talks to the lab, `checks.py` evaluates each step, and `report.py`
prints the results. `linux.py` has the steps of `hvlab demo --linux`.
"""
