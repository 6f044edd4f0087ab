"""Messages that change a node's installation. The node need not be in a cluster."""

from dataclasses import dataclass

from protocol.installation import Installation, Management
from protocol.names import ClusterId, Incarnation, Term


@dataclass(frozen=True, slots=True)
class ChangeInstallation:
    """Install or remove Failover Clustering (None: unchanged), and set management options.

    The reply is `InstallationChanged` with the same `request`. `cluster` is empty for an
    unclustered node.
    """

    cluster: ClusterId
    term: Term
    incarnation: Incarnation
    request: int
    clustering: bool | None = None
    management: tuple[tuple[Management, bool], ...] = ()


@dataclass(frozen=True, slots=True)
class InstallationChanged:
    """The node's new installation, which persists across restarts."""

    cluster: ClusterId
    term: Term
    incarnation: Incarnation
    request: int
    installation: Installation
