"""The constants of topologies that code needs without their models, which are slow to import."""

SAN = "san"
"""The SAN's name in commands, and the name of its process."""

CLOCK_RATES = (0.99, 1.01)
"""The lowest and highest rate of a node's clock, relative to the host's."""

LOOPBACK = "loopback"
NETNS = "netns"
COMPOSE = "compose"
"""The names of the fabrics. The last one runs programs as containers."""
