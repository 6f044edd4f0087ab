"""What holds between any two reads: counters do not fall, and what was known stays known."""

from collections.abc import Collection, Iterator
from typing import Any

from tests.live.model.lists import Row
from tests.live.model.sequences.reads import Read

DISK_COUNTERS = ("reads", "writes", "flushes", "read_bytes", "written_bytes")

NULL_MEANS_NONE = {
    "VM": {"attempt", "checkpoint_job", "parent_checkpoint_id", "parent_checkpoint_name"},
    "node": {"drain_target", "quarantined_until"},
    "volume": {"moving_to"},
    "network": set(),
}
"""The fields in which null says that there is no such thing. Elsewhere it says "not known"."""


class Continuity:
    """Remembers each counter's last value and each known field, by the GUID of their object."""

    def __init__(self) -> None:
        self._counters: dict[tuple[str, str], float] = {}
        self._known: dict[str, set[str]] = {}
        self._epochs: dict[str, int] = {}

    def forget(self, before: Read, names: Collection[str]) -> None:
        """Let these VMs and nodes start again. The figures of a volume are sums over the nodes."""
        rows = [row for name, row in (before.vms | before.nodes).items() if name in names]
        if any(name in before.nodes for name in names):
            rows += before.volumes.values()
        guids = {row.guid for row in rows}
        self._counters = {
            key: value
            for key, value in self._counters.items()
            if key[0] not in guids or key[1] == "epoch"
        }
        self._known = {guid: known for guid, known in self._known.items() if guid not in guids}

    def breaks(self, now: Read) -> Iterator[tuple[str, str]]:
        """Yield the kind and the description of each break since the last read."""
        counters = {}
        known = {}
        for kind, row, is_active, values in _objects(now):
            for counter, value in values.items():
                last = self._counters.get((row.guid, counter))
                counters[row.guid, counter] = last if value is None else value
                if None not in (last, value) and value < last:
                    name = counter.partition(" ")[0]
                    text = f"{counter} of {kind} {row.name} fell from {last} to {value}"
                    yield f"{name} of a {kind} fell", text
            if is_active:
                known[row.guid] = {key for key, value in vars(row).items() if _is_known(value)}
                lost = self._known.get(row.guid, set()) - known[row.guid] - NULL_MEANS_NONE[kind]
                lost.discard("sent_bytes_per_s")  # 0 while paused, and else not modelled
                lost.discard("memory_demand_bytes")  # 0 until it runs, and else not modelled
                if kind == "VM" and row.epoch != self._epochs.get(row.guid):
                    lost -= {"dirty_bytes_per_s", "running"}  # its new node has not reported yet
                if kind == "VM" and row.power_state == "Starting":
                    lost.discard("guest_name")  # `node stop` does not wait for its VMs' starts
                for key in sorted(lost):
                    text = f"{key} of {kind} {row.name} was known, and is {getattr(row, key, None)}"
                    yield f"{key} of a {kind} became unknown", text
        self._counters = counters
        self._known = known
        self._epochs = {vm.guid: vm.epoch for vm in now.vms.values()}


def _is_known(value: Any) -> bool:
    return value is not None and value not in ("Unknown", "unknown")


def _disk_counters(row: Row, scope: str = "") -> dict[str, float | None]:
    return {f"disk_io.{key}{scope}": (row.disk_io or {}).get(key) for key in DISK_COUNTERS}


def _objects(now: Read) -> Iterator[tuple[str, Row, bool, dict[str, float | None]]]:
    """Yield each object's kind and row, whether it is in service, and its counters."""
    for vm in now.vms.values():
        has_guest = vm.power_state not in ("Off", "Saved")
        counters = {"epoch": vm.epoch, "steps": vm.steps}
        if has_guest:  # the manual counts a VM's requests from its start on or move to its node
            counters |= _disk_counters(vm, f" in epoch {vm.epoch}")
        yield "VM", vm, has_guest, counters
    for node in now.nodes.values():
        yield "node", node, node.state != "Down", _disk_counters(node)
    for volume in now.volumes.values():
        is_active = now.is_in_service(volume.name)
        yield "volume", volume, is_active, {"epoch": volume.epoch, **_disk_counters(volume)}
    for network in now.networks.values():
        yield "network", network, bool(network.role), {}
