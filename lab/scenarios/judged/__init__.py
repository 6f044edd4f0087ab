"""Runs a script on a live lab by the clock, and requires a cause for every disruption.

`hvlab chaos` uses it for all live runs, and `hvlab play` for scripts with live-only commands.
Start with `live_runs.py`, which starts the lab. `runner.py` follows the schedule, `judged_run.py`
executes its commands and `verdicts.py` judges what followed. See docs/internals/chaos.md.
"""
