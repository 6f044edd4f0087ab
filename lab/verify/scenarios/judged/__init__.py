"""Runs a script on a live lab, and requires a cause for every disruption.

`hvlab chaos` and `hvlab play` use it for all live runs. Start with `live_runs.py`, which starts the
lab. `runner.py` executes the lines: by the clock, or when `following.py` sees the simulated state.
`judged_run.py` and `verdicts.py` judge what followed. See docs/internals/chaos.md.
"""
