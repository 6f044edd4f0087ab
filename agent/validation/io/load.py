"""Whether this machine is too busy for a timeout to say anything about the network."""

import os
from pathlib import Path

from protocol.units import plural

TASKS_PER_PROCESSOR_MAX = 2


def read_overload() -> str:
    """Describe the machine's load if it is overloaded, else return ""."""
    try:
        text = Path("/proc/loadavg").read_text(encoding="ascii")
    except OSError:
        return ""
    return describe_overload(text, os.cpu_count() or 1)


def describe_overload(loadavg: str, processors: int) -> str:
    """The load average lags by a minute, so the tasks that are runnable now count too."""
    average, _, _, tasks, *_ = loadavg.split()
    load = max(float(average), int(tasks.partition("/")[0]))
    if load <= TASKS_PER_PROCESSOR_MAX * processors:
        return ""
    return f"a load of {load:.0f} on {plural(processors, 'processor')}"
