"""A WinRM endpoint for each node: WS-Management shells that run real PowerShell.

The modules of this folder are pure. `requests` parses a SOAP envelope, `responses` builds the
reply, and `psrp` speaks to `pwsh -s`. `io/` has the server, the authentication and the processes;
start at `io/server.py`. `windows.pwsh.command_line` decides what a WinRS command runs, and
`lab.deploy.winrm` starts the endpoints of a lab.
"""
