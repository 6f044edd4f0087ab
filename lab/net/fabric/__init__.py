"""Fabrics, which provide a lab's networks.

`layout` defines the interface, `loopback` is the default implementation, and `lab.deploy.fabrics`
lists all of them.
"""
