"""`hvlab chaos`: random faults, mixed with operator commands.

Start with `campaign.py`. For a live lab, `episodes.py` draws a schedule, which
`lab.verify.scenarios.judged` runs and judges. In simulation, `generator.py` chooses the commands
for `simulated.py`. `shrinking.py` minimizes a failing schedule. `storage/` has the draws and the
check of `hvlab chaos --storage`. See also docs/how-to/run-chaos-tests.md.
"""
