"""Guest workloads. A guest's whole state is in the VM's memory and disk, so it migrates with them.

workloads.py defines the `Guest` interface, and factory.py picks the implementation. writers.py and
distributions.py dirty memory, replay.py follows a trace, ledger.py and database.py use a disk, and
service.py answers network clients. A combined workload is several guests, each with pages of its
own. pacing.py keeps each at its rate.
"""

from agent.guests.factory import create_guest
from agent.guests.pages import MAGIC, PAGE_WORDS, DirtyFlags, Pages, advance_state, splitmix64
from agent.guests.workloads import (
    Guest,
    InvalidRegisters,
    unit_bytes,
    validate_workload,
    working_set_pages,
)
from agent.guests.writers import MAX_STEP_PAGES, Idle, Writer, check_wave
from protocol.workload import WORKLOADS

__all__ = (
    "MAGIC",
    "MAX_STEP_PAGES",
    "PAGE_WORDS",
    "WORKLOADS",
    "DirtyFlags",
    "Guest",
    "Idle",
    "InvalidRegisters",
    "Pages",
    "Writer",
    "advance_state",
    "check_wave",
    "create_guest",
    "splitmix64",
    "unit_bytes",
    "validate_workload",
    "working_set_pages",
)
