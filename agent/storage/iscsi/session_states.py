"""The phases, timeouts and non-SCSI requests of an iSCSI session."""

import enum
from dataclasses import dataclass
from typing import Any

from protocol.iscsi.responses import TaskManagementResponse, TextResponse


class Phase(enum.Enum):
    """The phase of a session."""

    LOGIN = "logging in"
    FULL = "full feature phase"
    LEAVING = "logging out"
    ENDED = "ended"


@dataclass(frozen=True, slots=True)
class SessionTimeouts:
    """Session timeouts, in seconds."""

    login_s: float = 5.0
    ping_interval_s: float = 2.0
    """Idle time after which the target is pinged."""

    ping_timeout_s: float = 3.0
    """Time to wait for a reply to a ping before the connection is considered dead."""

    command_s: float = 60.0
    """Time that a command may be the oldest one while the target still answers pings."""


@dataclass(slots=True, eq=False)
class Request:
    """A task management or text request, and its response PDU."""

    waiter: Any = None
    response: TaskManagementResponse | TextResponse | None = None
