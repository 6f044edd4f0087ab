"""The tools for Windows administrators. They build on `lab`, and only entry points import them.

Start at `commands/`. `pwsh/` is PowerShell with its modules, and `winrm/` serves it to remote
clients. `rehearsal/` finds out what a script does when the cluster fails under it. `importing/`
turns a real cluster into a topology, and `whatif/` answers what its design does at each failure.
"""
