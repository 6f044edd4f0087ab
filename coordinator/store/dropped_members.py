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


def _write(members: tuple[DroppedMember, ...]) -> dict[str, Any]:
    dropped = [[member.node, member.incarnation, member.reason] for member in members]
    causes = [member.cause.value for member in members]
    return {"dropped": dropped, "drop_causes": causes} if members else {"dropped": []}


def _read(row: Mapping[str, Any]) -> tuple[DroppedMember, ...]:
    dropped = row["dropped"]
    causes = row.get("drop_causes", ())
    return tuple(
        DroppedMember(node, incarnation, reason, DropCause(cause))
        for (node, incarnation, reason), cause in zip(dropped, causes, strict=True)
    )


DroppedMembers = Annotated[tuple[DroppedMember, ...], Form(_write, _read)]
