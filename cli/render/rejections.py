"""The text of an authentication failure, for `hvlab status` and the console."""

from cli.session import Data
from protocol.naming import escape_controls
from protocol.units import plural


def describe_rejection(row: Data) -> str:
    """Return "with PEER at ADDRESS (COUNT): REASON." for a row that a coordinator or node saw."""
    reporter = row.get("node") or row.get("coordinator")
    seen_by = f", seen by {reporter}" if reporter else ""
    return escape_controls(
        f"with {row['peer'] or 'an agent'} at {row['address']} "
        f"({plural(row['count'], 'time')}{seen_by}): {row['reason'].rstrip('.')}."
    )
