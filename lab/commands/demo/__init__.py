"""`hvlab demo`: self-checking steps on a running cluster.

Start at `steps.py`. `runner.py` starts the lab, `driver.py` talks to it, `checks.py` evaluates each
step, and `report.py` prints the results. `linux.py` has the steps of `hvlab demo --linux`.
"""
