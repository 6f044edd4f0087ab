"""A lab's networks: the fabrics, the relay, the VM switch, and the clients that reach a VM.

Start with `fabric/layout.py`, which defines what a fabric provides.
"""
