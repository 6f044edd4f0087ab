"""The relay's sockets and event loop.

Start with `relay`. `switch` drives the network model in real time. `streams`, `datagrams` and
`frames` forward TCP, UDP and Ethernet frames. `vm_ports` and `vm_address` are the virtual switch
for proxied VMs.
"""
