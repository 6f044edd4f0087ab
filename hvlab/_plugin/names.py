"""The pytest plugin's marker, and the names of the properties that it adds to reports."""

MARKER = (
    "hvlab(nodes=3, topology=..., personality=..., strict=False, fabric=..., relay=False, "
    "winrm=False, check=False, compare_memory=True, accept_gaps=()): configure the `lab` and "
    "`cluster` fixtures"
)
GAP = "hvlab gap"
UNCHECKED = "hvlab not checked"
OUTAGE = "hvlab outage"
OVERDUE = "hvlab overdue"
WARNING = "hvlab warning"
REFUSED = "hvlab refused connection"
SLOW = "hvlab slow"
IGNORED = "hvlab ignored"
KEPT = "hvlab kept lab"

REBUILD_VARIABLE = "HVLAB_REBUILD"
"""If it is not empty, each set-up runs, and replaces its kept lab."""
