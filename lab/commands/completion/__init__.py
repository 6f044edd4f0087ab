"""Shell completion for bash, zsh and fish.

`shells` has the scripts and the format of their replies, `resolver` finds what the word at the
cursor stands for, and `names` looks up the names of VMs, nodes and other objects.

Typer's own completion is not used: it splits names with spaces, such as "Cluster Disk 1", and
evaluates its replies as zsh code.
"""
