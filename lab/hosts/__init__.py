"""A cluster across machines, each of which needs only its own folder.

`folders` writes those folders from a topology, with `certificates` and the `command_lines` that go
into each `manifest`. On a host, `control` starts and stops the `supervisor`, which runs them.
"""
