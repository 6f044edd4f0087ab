"""The `hvlab` commands that manage a cluster. They use only its HTTP API.

Start at `app.py`, which builds the Typer program. `commands/` defines the commands against the
`Session` interface in `session.py`, `render/` formats their output, and `io/` holds the HTTP client
and the terminal. Commands that need the lab's machine are in `lab.commands`, and those of the
Windows tools in `windows.commands`.
"""
