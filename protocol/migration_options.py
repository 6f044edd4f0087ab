"""The options that a user can set for the memory transfer of one migration."""

import enum
from dataclasses import dataclass

from protocol.errors import Refused
from protocol.units import format_rate

DEFAULT_DOWNTIME_S = 0.05
STREAMS_MAX = 16
DELTA_BYTES_MAX = 64 << 30
RATE_BYTES_PER_S_MIN = 10**6
ZSTD_LEVELS = range(1, 20)


class Compress(enum.Enum):
    """Page compression mode."""

    OFF = "off"
    AUTO = "auto"
    """Adapt compression and its level to the measured network and CPU throughput."""

    ZSTD = "zstd"
    """Always compress at `level`."""


class DirtyClearing(enum.Enum):
    """When a page's dirty bit is cleared."""

    ROUND = "round"
    """At the start of the round. A page written before it is sent is sent again in the next one."""

    SENT = "sent"
    """When the page is sent."""

    PEEK = "peek"
    """At the start of the round, but a page written again before it is sent is deferred to the next
    round (Clark et al., NSDI 2005).
    """


@dataclass(frozen=True, slots=True)
class MigrationOptions:
    """Transfer options. The defaults suit an idle network.

    - `rate_bytes_per_s`: limit for all streams together; 0 for none.
    - `downtime_s`: target downtime; 0 for the node's own limit.
    - `delta_bytes`: size of the source's cache for delta encoding; 0 disables it.
    - `reuse`: skip pages that the target has cached from an earlier run of the VM.
    - `checked`: add a checksum to every batch.
    - `stripe`: spread the streams over all reachable networks.
    - `encrypted`: use TLS for all traffic between the two nodes.
    """

    streams: int = 1
    compress: Compress = Compress.OFF
    level: int = 1
    delta_bytes: int = 0
    reuse: bool = False
    checked: bool = True
    stripe: bool = False
    clear_dirty: DirtyClearing = DirtyClearing.PEEK
    rate_bytes_per_s: int = 0
    downtime_s: float = 0.0
    encrypted: bool = False

    def validate(self) -> None:
        """Raise `Refused` for the first option that is out of range."""
        for name, minimum, maximum in (
            ("streams", 1, STREAMS_MAX),
            ("level", ZSTD_LEVELS[0], ZSTD_LEVELS[-1]),
            ("delta_bytes", 0, DELTA_BYTES_MAX),
            ("downtime_s", 0, 3600),
        ):
            value = getattr(self, name)
            if not minimum <= value <= maximum:
                raise Refused(f"{name} is {value}; it must be {minimum} to {maximum}.")
        if 0 != self.rate_bytes_per_s < RATE_BYTES_PER_S_MIN:
            raise Refused(
                f"The rate limit is {format_rate(self.rate_bytes_per_s)}; it must be 0 for no "
                f"limit, or at least {format_rate(RATE_BYTES_PER_S_MIN)}."
            )


DEFAULT_MIGRATION_OPTIONS = MigrationOptions()
