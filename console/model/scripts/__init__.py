"""The PowerShell and `hvlab` commands that do what an API request does. Start at `translate`.

An action that sends a new request needs a case here, with its commands or a remark that there are
none, and a step in `tests/console/live/test_shown_commands.py` (`make console-commands`).
"""
