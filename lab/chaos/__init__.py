"""`hvlab chaos`: random faults, mixed with operator commands.

Start with `campaign.py`. On the guide's cluster, `episodes.py` chooses the commands,
`judged_run.py` executes them and `verdicts.py` judges what followed. Elsewhere `generator.py`
chooses them, for `simulated.py` and `live.py`. `shrinking.py` minimizes a failing schedule.
`storage/` is `hvlab chaos --storage`. See also docs/how-to/run-chaos-tests.md.
"""
