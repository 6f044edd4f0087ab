"""The base class of operator requests, and their responses. Each request is beside its plan."""

from dataclasses import dataclass
from typing import Any

from protocol.error_codes import ErrorCode
from protocol.names import AttemptId
from protocol.remedies import Remedy
from protocol.windows.errors import Win32


class Request:
    """Base of all requests. The plan that carries out `X` is `XPlan`; see `txn/operation.py`."""

    __slots__ = ()


@dataclass(frozen=True, slots=True)
class Accepted:
    """The change is committed. `body` is plain data for the caller, such as {"attempt": 3}."""

    body: dict[str, Any]


@dataclass(frozen=True, slots=True)
class Declined:
    """The request had no effect."""

    code: ErrorCode
    message: str
    is_lab_limit: bool = False
    """Whether only hvlab has this limit. A script that meets it then records a gap."""

    other_status: int | None = None
    """Replaces the code's usual HTTP status. Only the codes in `OTHER_STATUSES` have one."""

    attempt: AttemptId | None = None
    """The migration attempt that records this refusal."""

    other_win32: Win32 | None = None
    """Replaces the code's usual Win32 error."""

    unknown_name: str | None = None
    """The node that does not exist."""

    waits_for: str = ""
    """The cluster's own work that stands in the way and ends by itself, if there is any.

    The API holds the request while its refusal names such work: see `CoreClient.send`.
    """

    remedies: tuple[Remedy, ...] = ()
    """The alternatives that the message advises, as data. The API drops those that are refused."""

    @property
    def status(self) -> int:
        return self.other_status or self.code.status


@dataclass(frozen=True, slots=True)
class Unknown:
    """The request may or may not have taken effect. Check before retrying."""

    message: str


Response = Accepted | Declined | Unknown
