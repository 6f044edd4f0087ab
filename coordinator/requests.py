"""The base class of operator requests, and their responses. Each request is beside its plan."""

from dataclasses import dataclass
from typing import Any

from protocol.error_codes import ErrorCode, find_code
from protocol.names import AttemptId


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

    def __init__(self, *args: Any, **fields: Any) -> None:
        """Also accept a status and the code's text in place of the `ErrorCode`."""
        if args and isinstance(args[0], int):
            status, text, *rest = args
            code = find_code(text) or undeclared_code(text, status)
            args = (code, *rest)
            fields["other_status"] = None if status == code.status else status
        defaults = {"is_lab_limit": False, "other_status": None, "attempt": None}
        positional = dict(zip(("code", "message", "is_lab_limit"), args, strict=False))
        for name, value in (defaults | positional | fields).items():
            object.__setattr__(self, name, value)

    @property
    def status(self) -> int:
        return self.other_status or self.code.status


def undeclared_code(text: str, status: int) -> ErrorCode:
    code = str.__new__(ErrorCode, text)
    vars(code).update(_value_=text, _name_=text, status=status, clears_by_itself=False, win32=None)
    return code


@dataclass(frozen=True, slots=True)
class Unknown:
    """The request may or may not have taken effect. Check before retrying."""

    message: str


Response = Accepted | Declined | Unknown
