"""The choices of `hvlab trace import --in-use`. Unlike the importer, this does not load numpy."""

import enum


class InUse(enum.Enum):
    """The pages that are not zero at the start, which a table does not say."""

    ALL = "all"
    WRITTEN = "written"
    NONE = "none"
