"""The cluster properties EnableSharedVolumes and SharedVolumesRoot."""

import re

from coordinator.requests import Declined
from coordinator.store.cache import StoreCache
from coordinator.store.rows import ClusterRow
from protocol.disks import SHARED_VOLUMES_ROOT, VOLUME_CHARS_MAX
from protocol.error_codes import ErrorCode
from protocol.vm_files import node_of
from protocol.windows.personalities import Feature

FOLDER_NAME = re.compile(rf"[A-Za-z0-9][A-Za-z0-9_.-]{{0,{VOLUME_CHARS_MAX - 1}}}")
ENABLED = "Enabled"
FOLDER_NAME_HINT = (
    f"use 1 to {VOLUME_CHARS_MAX} letters, digits, hyphens, underscores and dots, starting with a "
    "letter or digit."
)


def validate_csv_property(cache: StoreCache, name: str, value: object) -> str | Declined:
    """Validate a new value of EnableSharedVolumes or SharedVolumesRoot; return it normalised, or a
    refusal.
    """
    if name == "EnableSharedVolumes":
        if str(value).lower() in (ENABLED.lower(), "1", "true"):
            return ENABLED
        if csv_enabled(cache.cluster):
            message = (
                "Cluster Shared Volumes cannot be disabled once enabled (5947): move the volumes "
                "back to Available Storage instead."
            )
            return Declined(ErrorCode.CANNOT_DISABLE, message)
        message = f"EnableSharedVolumes can only be set to {ENABLED}, not to {value!r}."
        return Declined(ErrorCode.OUT_OF_RANGE, message)
    root = str(value)
    if root in (".", "..") or not FOLDER_NAME.fullmatch(root):
        message = f"Invalid volume root name {root[:80]!r}: {FOLDER_NAME_HINT}"
        return Declined(ErrorCode.BAD_NAME, message)
    if users := sorted(
        vm.name for vm in cache.vms.values() if not all(map(node_of, vm.spec.volumes))
    ):
        message = (
            f"The volume root is part of the paths of {', '.join(users)}: it can only be renamed "
            "while no VM has files there."
        )
        return Declined(ErrorCode.VOLUME_IN_USE, message)
    return root


def csv_enabled(cluster: ClusterRow | None) -> bool:
    return cluster is not None and (
        cluster.personality.supports(Feature.VOLUMES_ALWAYS_ENABLED)
        or dict(cluster.properties).get("EnableSharedVolumes") == ENABLED
    )


def volumes_root(cluster: ClusterRow | None) -> str:
    properties = {} if cluster is None else dict(cluster.properties)
    return str(properties.get("SharedVolumesRoot", SHARED_VOLUMES_ROOT))
