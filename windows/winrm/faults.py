"""WS-Management faults, with the codes by which clients recognise them."""

import enum


class FaultKind(enum.Enum):
    """The SOAP subcode and the Windows error code of a fault."""

    ACCESS_DENIED = "w:AccessDenied", 5
    INVALID_PARAMETER = "w:InvalidParameter", 87
    MALFORMED = "w:SchemaValidationError", 0x80338041
    NOT_FOUND = "w:InvalidSelectors", 0x8033805B
    PROCESS_FAILED = "w:InternalError", 0x8033811E
    QUOTA = "w:QuotaLimit", 0x803381A5
    TIMED_OUT = "w:TimedOut", 0x80338029
    UNKNOWN_RESOURCE = "a:DestinationUnreachable", 0x8033803A
    UNSUPPORTED = "a:ActionNotSupported", 0x80338031

    def __init__(self, subcode: str, code: int) -> None:
        self.subcode, self.code = subcode, code

    @property
    def is_receivers(self) -> bool:
        """Whether the request was valid and the endpoint is at fault."""
        return self in (FaultKind.PROCESS_FAILED, FaultKind.TIMED_OUT)


class WsmanFault(Exception):
    """A request failed. The client gets the message in a SOAP fault."""

    def __init__(self, kind: FaultKind, message: str) -> None:
        super().__init__(message)
        self.kind = kind

    @property
    def http_status(self) -> int:
        return 400 if self.kind is FaultKind.MALFORMED else 500


def malformed(problem: str) -> WsmanFault:
    return WsmanFault(FaultKind.MALFORMED, f"invalid WS-Management message: {problem}")


def timed_out() -> WsmanFault:
    """Return the fault that ends a Receive without output. Clients then ask again."""
    return WsmanFault(
        FaultKind.TIMED_OUT, "the operation did not complete within its OperationTimeout"
    )
