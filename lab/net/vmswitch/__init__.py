"""The VM switch: the process that stays in place while Linux guests move between nodes.

Workers connect their guests' network adapters and serial consoles to it. Start with `port` for
admission and the holding of frames, `forwarding`, `vlans`, `faults` and `dhcp` for what happens to
a frame. `io` has the sockets and the uplinks.
"""
