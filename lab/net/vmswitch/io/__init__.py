"""The VM switch's sockets. Start with `program`.

`links` serves a worker's connection, `network` and `consoles` are the two kinds of ports, and
`gateway` and `bridge` are the uplinks of the loopback and netns fabrics.
"""
