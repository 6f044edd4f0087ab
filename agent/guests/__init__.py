"""Guest workloads. A guest's whole state is in the VM's memory and disk, so it migrates with them.

workloads.py defines the `Guest` interface, and factory.py picks the implementation. writers.py and
distributions.py dirty memory, ledger.py and database.py use a disk, and service.py answers network
clients.
"""

from agent.guests.factory import guest_of
from agent.guests.pages import MAGIC, PAGE_WORDS, Marks, Pages, advanced, mixed
from agent.guests.workloads import (
    Guest,
    RegistersLost,
    rate_bytes_per_s,
    set_pages,
    unit_bytes,
    validate_workload,
)
from agent.guests.writers import MAX_STEP_PAGES, Idle, Writer, check_wave
from protocol.workload import WORKLOADS

__all__ = (
    "MAGIC",
    "MAX_STEP_PAGES",
    "PAGE_WORDS",
    "WORKLOADS",
    "Guest",
    "Idle",
    "Marks",
    "Pages",
    "RegistersLost",
    "Writer",
    "advanced",
    "check_wave",
    "guest_of",
    "mixed",
    "rate_bytes_per_s",
    "set_pages",
    "unit_bytes",
    "validate_workload",
)
