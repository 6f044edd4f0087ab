"""`hvlab chaos`: random faults, mixed with operator commands.

Start with `campaign.py`. `episodes.py` draws a schedule, which `lab.verify.scenarios.judged` runs
and judges. `shrinking.py` minimizes a failing schedule. See also docs/how-to/run-chaos-tests.md.
"""
