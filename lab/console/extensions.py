"""The parts that are added to the console."""

from console.frame.registry import Extension
from lab.home import LabRecord


def extensions(record: LabRecord | None, faults: str) -> list[Extension]:
    """Return the console's extensions. `faults` is the value of `hvlab console --faults`."""
    return []
