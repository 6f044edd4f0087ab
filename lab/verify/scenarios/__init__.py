"""Scenario scripts for `hvlab play`: timed commands, triggers and expectations.

Start with `script.py`, which parses a script, and `execution.py`, which runs it on the `simulated`
or the `judged` live one. `expectations.py` checks the resulting `History`.
"""
