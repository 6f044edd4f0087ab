"""Runs a container image in the built-in Linux guest.

Start with io/convert.py, which makes a disk from a saved image. runtime.py describes the program to
crun, which ../program.sh starts inside the guest. Nothing from an image runs on the host.
"""
