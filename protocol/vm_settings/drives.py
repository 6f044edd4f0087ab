"""A VM's hard drives and DVD drives, and their places on its controllers."""

import enum
import re
from dataclasses import dataclass

from protocol.vm_settings.adapters import without_effect
from protocol.vm_settings.unemulated import Unemulated

IDE_CONTROLLERS, SCSI_CONTROLLERS_MAX = 2, 4
ISO_CHARS_MAX = 260
IOPS_MAX = 10**9
_NO_QOS = Unemulated("a lab has no storage QoS", "give the storage network a rate")


class Bus(enum.Enum):
    """The type of a controller."""

    IDE = "IDE"
    SCSI = "SCSI"

    @property
    def locations(self) -> int:
        """The number of drives that one controller takes."""
        return 2 if self is Bus.IDE else 64


@dataclass(frozen=True, slots=True)
class Slot:
    """A place on a controller, written as `SCSI:0:1`."""

    bus: Bus
    controller: int
    location: int

    def __str__(self) -> str:
        return f"{self.bus.value}:{self.controller}:{self.location}"


@dataclass(frozen=True, slots=True)
class SlotChoice:
    """The slots that a user allows. None allows any value."""

    bus: Bus | None = None
    controller: int | None = None
    location: int | None = None

    def allows(self, slot: Slot) -> bool:
        return (
            self.bus in (None, slot.bus)
            and self.controller in (None, slot.controller)
            and self.location in (None, slot.location)
        )

    def __str__(self) -> str:
        parts = (self.bus and self.bus.value, self.controller, self.location)
        return ":".join("*" if part is None else str(part) for part in parts)


ANY_SLOT = SlotChoice()


def parse_slot(text: str) -> SlotChoice:
    """Parse `SCSI:0:1`, or its beginning, such as `scsi`. Raises ValueError."""
    match = re.fullmatch(r"(IDE|SCSI)(?::([0-9]{1,3})(?::([0-9]{1,3}))?)?", text.upper())
    if match is None:
        raise ValueError(f"invalid slot {text[:80]!r}: expected a value such as IDE:1:0 or SCSI:0")
    numbers = (None if part is None else int(part) for part in match.groups()[1:])
    return SlotChoice(Bus(match[1]), *numbers)


@dataclass(frozen=True, slots=True)
class HardDrive:
    """Where a virtual disk is attached."""

    slot: Slot
    minimum_iops: int = without_effect(0, "Minimum IOPS", maximum=IOPS_MAX, unemulated=_NO_QOS)
    maximum_iops: int = without_effect(0, "Maximum IOPS", maximum=IOPS_MAX, unemulated=_NO_QOS)
    qos_policy_id: str = without_effect(
        "",
        "QoS policy",
        maximum=36,
        unemulated=_NO_QOS._replace(is_harmless=lambda id: not str(id).strip("0-")),
    )
    persistent_reservations: bool = without_effect(
        False, "Persistent reservations", unemulated=Unemulated("VMs cannot share a disk")
    )


@dataclass(frozen=True, slots=True)
class DvdDrive:
    r"""A DVD drive. `iso` is a path such as `C:\ISO\a.iso` or `/srv/a.iso`; empty for no disc."""

    slot: Slot
    iso: str = ""


def is_windows_path(iso: str) -> bool:
    return iso[:3].upper() in ("C:\\", "C:/")


def iso_path_problem(iso: str) -> str:
    """Return why `iso` cannot be the path of an ISO, or an empty string."""
    if not (is_windows_path(iso) or iso.startswith("/")):
        return "expected a path on drive C: of the nodes, or an absolute path of their machine"
    if len(iso) > ISO_CHARS_MAX or not iso.isprintable() or ".." in re.split(r"[\\/]", iso):
        return f"expected at most {ISO_CHARS_MAX} printable characters, and no folder `..`"
    return "" if iso.lower().endswith(".iso") else "its name must end in .iso"
