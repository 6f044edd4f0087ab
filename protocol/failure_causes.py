"""Codes for why a VM or a migration failed or fell back. Programs read these, not the reasons."""

NO_MIGRATION_NETWORK = "no-migration-network"
CONNECTION_RESET = "connection-reset"

POST_COPY_UNAVAILABLE = "post-copy-unavailable"
"""In records up to 0.9.0: the target could not do post-copy, so the switchover was pre-copy's."""

PROGRAM_EXITED = "program-exited"
"""The program of a VM's container image has exited with an error."""

PROGRAM_EXIT_REASON = "The program exited with status"


def fallback_of_released_reason(reason: str) -> str:
    """Return the code for a stop reason of a release up to 0.6.0, which had no such code."""
    return POST_COPY_UNAVAILABLE if "Fell back to pre-copy because the target" in reason else ""
