"""Codes for why a migration or a guest failed. Programs read these; reasons are for people."""

NO_MIGRATION_NETWORK = "no-migration-network"
CONNECTION_RESET = "connection-reset"


def cause_of_released_reason(reason: str, target: str | None) -> str:
    """Return the code for a reason from an agent or a store up to 0.2.0, which have no codes."""
    return NO_MIGRATION_NETWORK if f"cannot connect to {target} (" in reason else ""
