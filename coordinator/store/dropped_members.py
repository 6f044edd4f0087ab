"""The members that a view removes, and why."""

import enum
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Annotated, Any

from protocol.names import Incarnation, NodeName
from protocol.records import Form


class DropCause(enum.Enum):
    """Decisions use this, and never the sentence. The values are stored."""

    RESTARTED = "restarted"
    UNREACHABLE = "unreachable"
    LINKS_BROKEN = "links-broken"
    NO_LEASE = "no-lease"
    FORCED = "forced"
    STOPPED = "stopped"
    EVICTED = "evicted"
    QUARANTINED = "quarantined"
    CLUSTER_STOPPED = "cluster-stopped"

    @property
    def is_planned(self) -> bool:
        return self in (
            DropCause.STOPPED,
            DropCause.EVICTED,
            DropCause.QUARANTINED,
            DropCause.CLUSTER_STOPPED,
        )

    @property
    def is_cut_off(self) -> bool:
        """Whether the member was running, and is removed for its links or its lease."""
        return self in (DropCause.LINKS_BROKEN, DropCause.NO_LEASE)


@dataclass(frozen=True, slots=True)
class DroppedMember:
    """An incarnation that a view removes. `reason` says the cause in words."""

    node: NodeName
    incarnation: Incarnation
    reason: str
    cause: DropCause


_RELEASED_REASONS = {
    "it came back as a new incarnation": DropCause.RESTARTED,
    "it restarted with a new incarnation": DropCause.RESTARTED,
    "it is unheard on every network": DropCause.UNREACHABLE,
    "it missed heartbeats on all networks": DropCause.UNREACHABLE,
    "its links to members that stay are broken": DropCause.LINKS_BROKEN,
    "its links to the remaining members are broken": DropCause.LINKS_BROKEN,
    "the quorum was forced without it": DropCause.FORCED,
    "quorum was forced without it": DropCause.FORCED,
    "an operator has stopped it": DropCause.STOPPED,
    "an operator has evicted it": DropCause.EVICTED,
    "it is quarantined": DropCause.QUARANTINED,
}
"""Up to 0.4.0 only the sentence was stored. The one that is missing here names a lease's length."""


def _write(members: tuple[DroppedMember, ...]) -> dict[str, Any]:
    dropped = [[member.node, member.incarnation, member.reason] for member in members]
    causes = [member.cause.value for member in members]
    return {"dropped": dropped, "drop_causes": causes} if members else {"dropped": []}


def _read(row: Mapping[str, Any]) -> tuple[DroppedMember, ...]:
    dropped = row["dropped"]
    causes = row.get("drop_causes") or [
        _RELEASED_REASONS.get(reason, DropCause.NO_LEASE) for _, _, reason in dropped
    ]
    return tuple(
        DroppedMember(node, incarnation, reason, DropCause(cause))
        for (node, incarnation, reason), cause in zip(dropped, causes, strict=True)
    )


DroppedMembers = Annotated[tuple[DroppedMember, ...], Form(_write, _read)]
