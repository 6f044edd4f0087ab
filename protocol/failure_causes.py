"""Codes for why a migration or a guest failed. Programs read these; reasons are for people."""

NO_MIGRATION_NETWORK = "no-migration-network"
CONNECTION_RESET = "connection-reset"

FAILED_EARLIER = "its guest had stopped earlier: "
"""Begins the reason with which a node answers a start, if the guest has run and failed at that
epoch. It is no field of `VmStopped`, because coordinators up to 0.5.0 reject unknown fields.
"""


def has_failed_earlier(reason: str) -> bool:
    return reason.startswith(FAILED_EARLIER)


def cause_of_released_reason(reason: str, target: str | None) -> str:
    """Return the code for a reason from an agent or a store up to 0.2.0, which have no codes."""
    return NO_MIGRATION_NETWORK if f"cannot connect to {target} (" in reason else ""
