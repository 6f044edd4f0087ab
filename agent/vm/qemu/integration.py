"""The host's side of a Linux guest's integration services.

Once a second, `/etc/integration` of the built-in image writes six lines to the start of its RAM:

```text
hvlab-is1 <tab> beat <tab> addresses <tab> host name <tab> beat <newline>
ready <tab> 1 once it is ready, else 0 <tab> beat <newline>
ports <tab> those that listen now <tab> beat <newline>
state <tab> 1 before a restore <tab> its last request <tab> its time in µs <tab> beat <newline>
files <tab> thawed, frozen or failed <tab> beat <newline>
clock <tab> its time in µs, read after all of the above was written <tab> beat <newline>
```

A guest is ready once a declared port listens, if it has any, and all that listened before its boot.

A guest that booted before 0.7.0 writes only the first, and agents of that time read only that.
One of 0.7.0 writes two, and is ready once all of its ports listen. One of 0.8.0 writes three, and
never takes a port off its list. One of 0.9.0 writes four, and cannot freeze its file systems.
One that writes no sixth line synchronizes its time by itself, from the real-time clock.

Linux does not use that page, and the firmware overwrites it at each boot. The line is saved and
migrated with the memory, and needs no device, so the guest's device state does not depend on it.
"""

import enum
import ipaddress
import re
from dataclasses import dataclass, replace

from protocol.messages.power import NO_CONTACT, GuestHeartbeat, GuestReport

LINE_BYTES_MAX = 2048
LOST_AFTER_S = 10.0
"""The heartbeat is lost when the guest has had this much time to run, and has not sent one."""

_MAGIC = b"hvlab-is1\t"
_LINE = re.compile(re.escape(_MAGIC) + rb"(\d+)\t([^\t]*)\t([^\n]{0,64})\t\1\n")
_READY_LINE = re.compile(_LINE.pattern + rb"ready\t([01])\t\1\n")
_PORTS_LINE = re.compile(_READY_LINE.pattern + rb"ports\t((?: \d{1,5})*)\t\1\n")
_STATE_LINE = re.compile(_PORTS_LINE.pattern + rb"state\t([01])\t([-\d ]*)\t(\d{1,19})\t\1\n")
_FILES_LINE = re.compile(_STATE_LINE.pattern + rb"files\t(thawed|frozen|failed)\t\1\n")
_CLOCK_LINE = re.compile(_FILES_LINE.pattern + rb"clock\t(\d{1,19})\t\1\n")
_SAMPLE_MAX_S = 2.0
"""A longer time between samples is cut to this: the whole node may have stood still."""

_RUNNABLE_SHARE_MIN = 0.1
"""The least share of the time that counts, as the waits of several threads can overlap."""


class IntegrationMonitor:
    """Turns samples of the line into the guest's report."""

    def __init__(self) -> None:
        self.report = NO_CONTACT
        self._beat = b""
        self._silent_s = 0.0
        self._last: tuple[float, float] | None = None

    def sample(self, line: bytes, ran_s: float, waited_s: float, throttle: float) -> GuestReport:
        """Take a sample and return the report.

        `ran_s` is the total time that the guest was not paused, and `waited_s` the total time that
        QEMU waited for a processor of the host. `throttle` is the share that is taken away.
        """
        last_ran_s, last_waited_s = self._last or (ran_s, waited_s)
        self._last = ran_s, waited_s
        if not line.startswith(_MAGIC):
            self.report, self._beat = NO_CONTACT, b""
        elif (match := _LINE.match(line)) and match[1] != self._beat:
            self._beat, self._silent_s = match[1], 0.0
            is_ready = read_readiness(line)
            ports = read_ports(line)
            self.report = GuestReport(
                GuestHeartbeat.OK,
                name=_printable(match[3]),
                addresses=_addresses(match[2]),
                is_ready=self.report.is_ready if is_ready is None else is_ready,  # a torn read
                ports=self.report.ports if ports is None else ports,
            )
        elif self._beat:
            allowed_s = min(ran_s - last_ran_s, _SAMPLE_MAX_S) * (1 - throttle)
            starved_s = max(0.0, waited_s - last_waited_s)
            self._silent_s += max(allowed_s - starved_s, allowed_s * _RUNNABLE_SHARE_MIN)
            if self._silent_s >= LOST_AFTER_S:
                self.report = replace(self.report, heartbeat=GuestHeartbeat.LOST)
        return self.report


def read_readiness(lines: bytes) -> bool | None:
    """Return whether the guest is ready, or None if it has booted and does not say."""
    if match := _READY_LINE.match(lines):
        return match[4] == b"1"
    return None if _LINE.match(lines) else False


def read_ports(lines: bytes) -> tuple[int, ...] | None:
    match = _PORTS_LINE.match(lines)
    return tuple(map(int, match[5].split())) if match else None


@dataclass(frozen=True, slots=True)
class Acknowledgement:
    beat: int
    expects_restore: bool
    applied: str
    """The state that the guest's last request asked for; empty if it has had none."""

    clock_s: float
    takes_corrections: bool


def read_acknowledgement(lines: bytes) -> Acknowledgement | None:
    """Return None if the guest has not reported, is just writing, or takes no requests."""
    complete = _CLOCK_LINE.match(lines)
    match = complete or _STATE_LINE.match(lines)
    if match is None or (complete is None and b"\nclock\t" in lines):
        return None
    return Acknowledgement(
        beat=int(match[1]),
        expects_restore=match[6] == b"1",
        applied=match[7].decode(),
        clock_s=int(match[10 if complete else 8]) / 1e6,
        takes_corrections=complete is not None,
    )


def predates_requests(lines: bytes) -> bool:
    """Return whether the guest was booted by 0.8.0 or an earlier release."""
    return bool(_LINE.match(lines)) and b"\nstate\t" not in lines


class FileSystems(enum.Enum):
    """The guest's answer to the flag that asks it to freeze its file systems."""

    THAWED = "thawed"
    FROZEN = "frozen"
    FAILED = "failed"
    UNSUPPORTED = "unsupported"


def has_reported(lines: bytes) -> bool:
    return lines.startswith(_MAGIC)


def read_file_systems(lines: bytes) -> FileSystems | None:
    """Return None if the guest has not reported, or is just writing its report."""
    if match := _FILES_LINE.match(lines):
        return FileSystems(match[9].decode())
    is_older = _LINE.match(lines) and b"\nfiles\t" not in lines
    return FileSystems.UNSUPPORTED if is_older else None


def flags_command(
    *, syncs_time: bool, has_request: bool, expects_restore: bool, freezes_files: bool
) -> str:
    """Return the monitor command that sets the guest's four flags.

    They are the enable bits of ACPI's last general-purpose events, which never occur, and
    which Linux shows in sysfs. That needs no new device, which would not fit a saved guest. A boot
    clears the bits.
    """
    flags = (
        (0 if syncs_time else 0x80)
        | (0x40 if has_request else 0)
        | (0x20 if expects_restore else 0)
        | (0x10 if freezes_files else 0)
    )
    return f"o /b 0xafe3 {flags}"


def _printable(data: bytes) -> str:
    return "".join(filter(str.isprintable, data.decode(errors="replace")))


def _addresses(data: bytes) -> tuple[str, ...]:
    addresses = []
    for word in _printable(data).split():
        try:
            addresses.append(str(ipaddress.ip_address(word)))
        except ValueError:
            continue  # the guest can write anything
    return tuple(addresses)
