"""Fetches the cluster's status without listing more VMs than a reader can take in."""

from cli.session import Api, Data

LISTED_VMS_MAX, LISTED_NODES_MAX = 40, 16
"""With more VMs or nodes than this, people get the summary."""


async def get_summary(api: Api) -> Data:
    status: Data = await api.get("/status/summary")
    return status


async def get_readable_status(api: Api) -> Data:
    """Return the whole status of a small cluster, and the summary of a large one."""
    status = await get_summary(api)
    if _is_small(status):
        status = await api.get("/status")
    return status


def is_summary(status: Data) -> bool:
    return "problems" in status


def _is_small(summary: Data) -> bool:
    vms, nodes = sum(summary["vms"].values()), len(summary["nodes"])
    return bool(vms <= LISTED_VMS_MAX and nodes <= LISTED_NODES_MAX)
