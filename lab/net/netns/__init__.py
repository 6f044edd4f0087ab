"""The `netns` fabric: one network namespace per program, joined by a switch namespace.

Start with `fabric`. `plan` and `wiring` compute the desired state and need no privileges.
`provision` and `nftables` apply it through netlink. `records` stores what was created, for later
clean-up.
"""
