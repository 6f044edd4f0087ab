"""The commands that use a cluster's API, with one module for each command group.

Each module's `add_to` registers Typer commands. A command is a function under `@api_command`
(`cli/command.py`) that does all I/O through a `Session`. `vm/roles.py` is a short example.
"""
