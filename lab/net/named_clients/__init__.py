"""Named clients: programs of the user that are machines on the network of the Linux guests.

A client is a network namespace with one adapter on the VM switch. Start with `holder`, which keeps
it attached. `plan` checks its name and has its addresses, and `adapter` sets up its interface.
"""
