"""Who may use an endpoint, and when a link fault cuts it off."""

import base64
import hmac
from collections.abc import Collection, Iterable

from lab.net.fabric.cuts import Cut
from lab.process.home import WINRM_USER
from lab.topology.topology import Topology

WINRM_PORT = 5985
"""The port that a fault names to cut WinRM alone."""


def accounts(node: str) -> tuple[tuple[str, str], ...]:
    """Return the domain and user of each way to write the node's only account."""
    domains = ("", ".", node, "HVLAB", "hvlab.test")
    return (*((domain, WINRM_USER) for domain in domains), ("", f"{WINRM_USER}@hvlab.test"))


def ntlm_user_file(node: str, password: str, machine: str) -> str:
    """Return the accounts in the format of pyspnego's NTLM_USER_FILE.

    pyspnego's challenge always names the real `machine`, in the domain WORKSTATION. Some clients,
    such as Go's, send a name from the challenge back as the user's domain.
    """
    names = (*accounts(node), (machine, WINRM_USER), ("WORKSTATION", WINRM_USER))
    return "".join(f"{domain}:{user}:{password}\n" for domain, user in names)


def is_valid_basic(token: str, node: str, password: str) -> bool:
    """Check the credentials of an `Authorization: Basic` header."""
    try:
        name, _, given = base64.b64decode(token, validate=True).partition(b":")
    except ValueError:
        return False
    domain, _, user = name.decode(errors="replace").lower().rpartition("\\")
    is_known = any((domain, user) == (d.lower(), u.lower()) for d, u in accounts(node))
    return hmac.compare_digest(given, password.encode()) and is_known


def management_networks(topology: Topology, node: str) -> tuple[str, ...]:
    """Return the networks over which clients reach a node: those for clients, or else all."""
    networks = topology.networks_of(node)
    return (
        tuple(network for network in networks if topology.role(network) == "ClusterAndClient")
        or networks
    )


def is_cut_off(node: str, networks: Collection[str], cuts: Iterable[Cut]) -> bool:
    """Return whether faults drop all WinRM traffic of the node on each of these networks.

    One direction is enough to stop TCP. A fault for one peer or one traffic class spares clients.
    """
    dead = {
        cut.network
        for cut in cuts
        if cut.host == node
        and not (cut.peer or cut.kind or cut.slowdown)
        and cut.port in (0, WINRM_PORT)
        and cut.share >= 1.0
    }
    return dead.issuperset(networks)
