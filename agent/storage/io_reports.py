"""Decides when a node reports its disk I/O, and reduces each report to what has changed."""

from collections.abc import Mapping, Sequence

from protocol.messages.disk_io import DiskIo, DiskIoReported, VolumeIo
from protocol.names import Incarnation, VmName

SAMPLE_INTERVAL_MIN_S = 0.9
"""Just below the default interval of pings. Faster pings must not make the rates jumpy."""


class IoReports:
    """What has been sent on one control link."""

    def __init__(self) -> None:
        self.due_at = float("-inf")
        self._local: DiskIo | None = None
        self._volumes: Sequence[VolumeIo] = ()
        self._vms: Mapping[VmName, DiskIo] = {}

    def next_report(
        self,
        me: Incarnation,
        now: float,
        *,
        local: DiskIo,
        volumes: Sequence[VolumeIo],
        vms: Mapping[VmName, DiskIo],
    ) -> DiskIoReported | None:
        """Return the report on these samples, or None if the coordinator knows them all."""
        report = DiskIoReported(
            incarnation=me,
            local=local,
            volumes=tuple(volume for volume in volumes if volume not in self._volumes),
            # By identity: the coordinator forgets a VM that stops, and its next run may look equal.
            vms=tuple((vm, io) for vm, io in vms.items() if io is not self._vms.get(vm)),
            removed_vms=tuple(vm for vm in self._vms if vm not in vms),
        )
        has_news = report.volumes or report.vms or report.removed_vms or local != self._local
        self.due_at = now + SAMPLE_INTERVAL_MIN_S
        self._local = local
        self._volumes = volumes
        self._vms = vms
        return report if has_news else None
