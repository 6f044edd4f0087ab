"""The labels that Failover Cluster Manager changed, by the feature of the release that did.

The console's code uses those of 2008 R2, and `ClusterState.label` translates them.
"""

from collections.abc import Mapping

from protocol.naming import DEFAULT_WITNESS_NAME

CHANGED_LABELS = {
    "roles": {
        "Services and applications": "Roles",
        "service": "role",
        "service or application": "role",
        "Configure a Service or Application...": "Configure Role...",
        "Select Service or Application": "Select Role",
        "Validate a Configuration...": "Validate Configuration...",
        "Validate This Cluster...": "Validate Cluster...",
        "Create a Cluster...": "Create Cluster...",
        "Manage a Cluster...": "Connect to Cluster...",
        "Current Owner": "Owner Node",
        "Live migrate virtual machine to another node": "Live Migration",
        "Quick migrate virtual machine to another node": "Quick Migration",
        "Cancel in progress live migration": "Cancel Live Migration",
        "Network for live migration...": "Live Migration Settings...",
        "Pause and drain": "Pause and Drain Roles",
        "Resume and fail back": "Resume and Fail Roles Back",
        "Add a disk": "Add Disk",
    },
    "dynamic_witness": {
        "Select Quorum Configuration": "Select Quorum Witness",
        "Node Majority": "Do not configure a quorum witness",
        "Node and Disk Majority": "Configure a disk witness",
        "Node and File Share Majority": "Configure a file share witness",
    },
}


def witness_name(witness: Mapping[str, object]) -> str:
    """A witness that nobody has named is called "Witness", so its resource's name says more."""
    is_unnamed = witness["name"] == DEFAULT_WITNESS_NAME
    return str((is_unnamed and witness.get("resource")) or witness["name"])
