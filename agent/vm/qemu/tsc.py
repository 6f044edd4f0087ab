"""The frequency of an emulated guest's time stamp counter.

Under TCG on an x86 host, that counter is the host's. Linux would measure it against the PIT while
it boots, which on a busy host can be wrong by a factor of ten. The guest's clocks then run that
much too fast until its next boot.
"""

from collections.abc import Mapping


def tsc_arguments(processor: Mapping[str, str]) -> list[str]:
    """Return the kernel arguments that name the frequency, if the host's is known.

    `processor` has the fields of the host's /proc/cpuinfo. On x86, Linux derives the BogoMIPS from
    the counter: they are twice its frequency in MHz.
    """
    if "constant_tsc" not in processor.get("flags", "").split() or "bogomips" not in processor:
        return []
    return [f"tsc_early_khz={round(float(processor['bogomips']) * 1000 / 2)}"]
