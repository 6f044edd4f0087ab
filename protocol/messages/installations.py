"""Messages that change a node's installation. The node need not be in a cluster."""

from dataclasses import dataclass

from protocol.installation import Installation, Management
from protocol.messages.header import Header
from protocol.windows.personalities import Personality


@dataclass(frozen=True, slots=True)
class ChangeInstallation(Header):
    """Set the clustering feature, management options and release. None leaves one unchanged.

    The reply is `InstallationChanged` with the same `request`. `cluster` is empty for an
    unclustered node.
    """

    request: int
    clustering: bool | None = None
    management: tuple[tuple[Management, bool], ...] = ()
    personality: Personality | None = None


@dataclass(frozen=True, slots=True)
class InstallationChanged(Header):
    """The node's new installation, which persists across restarts."""

    request: int
    installation: Installation
