"""The cluster state that the chaos generator needs to choose its next command."""

from collections.abc import Mapping
from dataclasses import dataclass, field


@dataclass(frozen=True, slots=True)
class ActiveMigration:
    """A migration in progress and its current step."""

    attempt: int
    source: str
    target: str
    step: str


@dataclass(frozen=True, slots=True)
class ClusterSnapshot:
    """A snapshot of a simulated cluster."""

    members: frozenset[str] = frozenset()
    """The members of the newest view; empty while it is not committed."""

    owners: Mapping[str, str] = field(default_factory=dict)
    """The owner of each VM that should be running."""

    off: tuple[str, ...] = ()
    """VMs that are off or have failed too often."""

    paused: tuple[str, ...] = ()
    stopped: tuple[str, ...] = ()
    """Nodes whose cluster service an operator has stopped."""

    is_cluster_stopped: bool = False
    evicted: tuple[str, ...] = ()
    without_weight: tuple[str, ...] = ()
    redirected: tuple[str, ...] = ()
    """Volumes that an operator has put into redirected mode."""

    migration: ActiveMigration | None = None
    """The newest migration, if it is in progress."""
