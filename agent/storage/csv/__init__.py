"""Cluster Shared Volumes (CSV): one node owns a volume's metadata, and every node does I/O.

Start with the two state machines. `owner` reserves, mounts and serves a disk. `client` decides
whether this node's I/O goes directly to the disk, is redirected through the owner, or waits.
`network_choice` picks the network to the owner. The network protocol and disk access are in `io`.
"""
