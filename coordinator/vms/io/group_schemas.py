"""Request and response models for groups."""

from pydantic import Field

from coordinator.io.api.models import Body, Name
from coordinator.vms.group_operations import MoveType


class MoveBody(Body):
    to: Name | None = Field(
        None, description="the name of another node that is Up (default: chosen automatically)"
    )
    type: MoveType | None = Field(
        None, description="Quick, TurnOff, Shutdown or ShutdownForce (default: by OfflineAction)"
    )
