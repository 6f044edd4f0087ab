"""Target configuration."""

from dataclasses import dataclass, field

from protocol.iscsi.chap import Credentials
from protocol.iscsi.negotiation import Preferences

TARGET_NAME = "iqn.2012-09.lab.hvlab:san"
PORTAL_GROUP = 1
"""All portals are in one group, so a session can be reinstated through any of them: a login with
the same ISID aborts the old session's tasks, whichever portal they came through.
"""


@dataclass(frozen=True, slots=True)
class ChapConfig:
    """Credentials of the allowed initiators and, for mutual CHAP, of the target."""

    initiators: tuple[Credentials, ...]
    target: Credentials | None = None

    def find_initiator(self, name: str) -> Credentials | None:
        return next((known for known in self.initiators if known.name == name), None)


@dataclass(frozen=True, slots=True)
class TargetConfig:
    """Target settings.

    `queue_depth` is per session; idle initiators are pinged after `ping_after_s`.
    """

    name: str = TARGET_NAME
    alias: str = "hvlab san"
    chap: ChapConfig | None = None
    preferences: Preferences = field(default_factory=Preferences)
    queue_depth: int = 128
    sessions_max: int = 256
    login_s: float = 15.0
    ping_after_s: float = 10.0
    ping_wait_s: float = 10.0
    collected_bytes_max: int = 32 << 20
    """Limit on a session's solicited, unfinished write data. Further writes wait."""
