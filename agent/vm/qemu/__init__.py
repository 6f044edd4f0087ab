"""The guest driver for Linux guests. QEMU runs the processor and the devices, and nothing else.

Start at `io/worker.py`. docs/concepts/linux-guests.md explains the design.
"""
