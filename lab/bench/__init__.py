"""What `make bench` measures: A beside B in turns, or beside a calculated bound; never a figure
by itself.
"""

import enum


class Part(enum.Enum):
    """What can be measured."""

    PAGE_PATH = "page-path"
    CODECS = "codecs"
    MIGRATIONS = "migrations"
    HEARTBEATS = "heartbeats"
    FAILOVER = "failover"
    SCALE = "scale"
    INITIATORS = "initiators"
    TARGETS = "targets"
    STORAGE = "storage"
    REDIRECTED = "redirected"
    DRAIN = "drain"
    INTERFERENCE = "interference"
    CURVES = "curves"
    ONE_WIRE = "one-wire"
    EMULATED = "emulated"
    GOALS = "goals"
