"""The `compose` fabric: Docker's networks and engine. `lab.containers` runs a lab on it.

`addressing` assigns the addresses, `docker` wraps the command line, and `engine` starts a private
engine if none is running. `fabric` checks a topology, and cleans up.
"""

RELAY_SOCKET = "link.relay.sock"
RELAY_PID = "link.relay.pid"
"""The files of the relay that delays packets, in the folder that the containers share."""
