"""Named guest workloads, shared by hvlab and the QEMU baseline.

Their names appear in JSON results.
"""

from dataclasses import dataclass

from lab.bench.qemu.qmp import QemuLoad
from protocol.names import PAGE_BYTES

MIB = 1 << 20


@dataclass(frozen=True, slots=True)
class Load:
    """A guest workload: a write pattern, a rate and a working set size."""

    name: str
    kind: str = "idle"
    rate_bytes_per_s: int = 0
    set_bytes: int = 0
    fill: str = "random"

    @property
    def writes(self) -> bool:
        return self.kind != "idle"

    def working_set_bytes(self, memory_bytes: int) -> int:
        """Return the working set size, capped at half of the VM's memory."""
        return min(self.set_bytes, memory_bytes // 2) // PAGE_BYTES * PAGE_BYTES

    def workload(self, memory_bytes: int) -> str:
        """Return the value for `hvlab vm create --workload`."""
        if not self.writes:
            return self.kind
        set_bytes = self.working_set_bytes(memory_bytes)
        return f"{self.kind}:rate={self.rate_bytes_per_s}B/s,set={set_bytes}"

    def on_qemu(self, memory_bytes: int) -> QemuLoad:
        return QemuLoad(self.rate_bytes_per_s, self.working_set_bytes(memory_bytes))


IDLE = Load("idle")
TEXT = Load("text", fill="text")
EMPTY = Load("zero pages", fill="zero")
LIGHT = Load("uniform 20 MB/s over 64 MiB", "uniform", 20_000_000, 64 * MIB)
FAST = Load("uniform 1 GB/s over 512 MiB", "uniform", 1_000_000_000, 512 * MIB)
HOT = Load("hot and cold: 200 MB/s over 28 MiB, 1 over all else", "hotcold", 201_000_000, 28 * MIB)
ZIPF = Load("Zipf 0.99, 65 MB/s over 128 MiB", "zipf", 65_000_000, 128 * MIB)
SWEEP = Load("sweep 50 MB/s over 128 MiB", "sweep", 50_000_000, 128 * MIB)
FASTER_THAN_LINK = Load(
    "more than the wire: 300 MB/s over 128 MiB", "sweep", 300_000_000, 128 * MIB
)
SAW_TOOTH = Load("garbage collected heap, 100 MB/s over 128 MiB", "gc", 100_000_000, 128 * MIB)
FLUSHES = Load("quiet, then a flush of 32 MiB, 100 MB/s", "flush", 100_000_000, 32 * MIB)
KEY_VALUE = Load("like a key-value store: 65 MB/s over 128 MiB", "uniform", 65_000_000, 128 * MIB)
RECORDS = Load("64 bytes of hot pages", "records", 500_000_000, 32 * MIB)
LOADS = (IDLE, LIGHT, HOT, ZIPF, SWEEP, FASTER_THAN_LINK, SAW_TOOTH, FLUSHES, KEY_VALUE)
"""The workloads that predictions are tested on.

Those with several VMs are the `drain` and `interference` benchmarks.
"""
