"""Finds or installs the program `pwsh`, which WinRM endpoints, container images and chaos need.

What hvlab runs in it is in `windows/pwsh/`.
"""
