"""The `compose` fabric: Docker's networks and engine. `lab.containers` runs a lab on it.

`addressing` assigns the addresses, `docker` wraps the command line, and `engine` starts a private
engine if none is running. `fabric` checks a topology, and cleans up.
"""

DETOUR_SOCKET = "link.relay.sock"
"""Where containers reach the relay that delays packets, in the folder that they share."""

RELAY_LOAD_SOCKET = "link.load.sock"
"""That relay listens here while it works, so that measurements can find its process."""
