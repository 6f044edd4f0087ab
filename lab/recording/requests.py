"""The requests that a live lab's coordinators have received."""

from protocol.error_codes import ErrorCode

FAILURE_CODES = (
    ErrorCode.NODE_UNREACHABLE,
    ErrorCode.SOURCE_UNREACHABLE,
    ErrorCode.NODE_DOWN,
    ErrorCode.NODE_QUARANTINED,
    ErrorCode.TARGET_LEFT,
    ErrorCode.DISK_NOT_REACHED,
    ErrorCode.HOT_PLUG_FAILED,
    ErrorCode.PARTLY_DONE,
    ErrorCode.STORAGE_MOVE_FAILED,
    ErrorCode.VHD_JOB_FAILED,
)
"""These have the status of a refusal, but say that something is down or that work has failed."""

SERVER_ERRORS = 500
REFUSALS = frozenset(code for code in ErrorCode if code.status < SERVER_ERRORS) - {*FAILURE_CODES}
