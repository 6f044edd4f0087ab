"""Finds what the result of a lab's set-up function depends on, for the key of the kept lab.

`fingerprint` reads the function before it runs, and `inputs` watches which files it uses.
"""
