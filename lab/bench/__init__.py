"""The benchmarks behind `hvlab bench` and `make bench`.

Each result is relative to an interleaved baseline or a calculated bound. Start reading at `parts`.
The benchmarks are in `migration`, `cluster`, `storage`, `linux` and `console`; `qemu` drives the
QEMU baseline, and `report` renders the results. `guide` measures the guide's claims.
`experiment` runs a user's own experiments.
"""

import enum


class Part(enum.Enum):
    """A benchmark that can be selected by name."""

    GUIDE = "guide"
    PAGE_PATH = "page-path"
    CODECS = "codecs"
    MIGRATIONS = "migrations"
    HEARTBEATS = "heartbeats"
    FAILOVER = "failover"
    SCALE = "scale"
    WHATIF = "whatif"
    HISTORY = "history"
    INITIATORS = "initiators"
    TARGETS = "targets"
    STORAGE = "storage"
    REDIRECTED = "redirected"
    VHDS = "vhds"
    DISK_LINKS = "disk-links"
    SIZES = "sizes"
    DRAIN = "drain"
    INTERFERENCE = "interference"
    CURVES = "curves"
    ONE_WIRE = "one-wire"
    EMULATED = "emulated"
    LINKS = "links"
    LINUX = "linux"
    CONSOLE = "console"
    SHELL = "shell"
    REHEARSE = "rehearse"
    GOALS = "goals"
