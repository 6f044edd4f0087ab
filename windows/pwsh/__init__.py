"""`hvlab shell`: PowerShell 7 as if on a node of the lab.

`io/` compiles the modules and starts pwsh. `base/` is the C# that every such pwsh loads at startup:
the API client, the host that runs scripts, and the Windows surround. `modules/` holds the modules,
which are compiled on first import. `bin/` shadows programs that must not reach the real machine.
"""
