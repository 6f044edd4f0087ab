"""Control of node clocks.

A node whose topology gives it a clock rate can have that rate changed while the lab runs.
"""

from pathlib import Path

from agent.io.clock import ClockPage
from cli.errors import Inconclusive
from lab.common.errors import LabError
from lab.process.home import LabRecord
from lab.topology.constants import CLOCK_RATES


def clock_path(folder: Path, node: str) -> Path:
    """Return the path of the node's clock page in a lab folder."""
    return folder / "clocks" / node


def create_clock(folder: Path, node: str, rate: float) -> Path:
    """Create the node's clock page. Call this before the node starts."""
    path = clock_path(folder, node)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    ClockPage.create(path, rate).close()
    return path


def open_clock(record: LabRecord, node: str) -> ClockPage | None:
    """Open the node's clock page. Return None if the node uses the host's clock."""
    path = clock_path(record.state_dir, node)
    return ClockPage(path) if path.exists() else None


def set_rate(record: LabRecord, node: str, rate: float) -> float:
    """Set the rate of a node's clock and return the previous rate."""
    low, high = CLOCK_RATES
    if not low <= rate <= high:
        raise LabError(
            f"clock rate {rate:g} exceeds the drift that leases allow for: choose {low} to {high}"
        )
    process, path = record.node(node).process, clock_path(record.state_dir, node)
    if not path.exists():
        raise LabError(
            f"{node} uses the host's clock: give it an adjustable one in the topology with nodes: "
            f"{{{node}: {{clock: 1.0}}}}"
        )
    if not _is_mapped(path, process.pid):
        raise Inconclusive(f"{node} is not running or has not mapped its clock: restart it first")
    return _write_rate(path, node, rate)


def restore_rate(record: LabRecord, node: str, rate: float | None) -> None:
    """Set a clock back to `rate`, or to the topology's. The node need not be running."""
    from lab.topology.topology import load_topology  # deferred: slow to import

    rate = rate or load_topology(record.topology_path).nodes[node].clock or 1.0
    _write_rate(clock_path(record.state_dir, node), node, rate)


def _write_rate(path: Path, node: str, rate: float) -> float:
    page = ClockPage(path, is_turned=True)
    before = page.rate
    try:
        page.set_rate(rate)
    except ValueError as exc:
        raise LabError(f"cannot change the clock rate of {node} from {before:g}: {exc}") from exc
    finally:
        page.close()
    return before


def _is_mapped(path: Path, pid: int) -> bool:
    """Return whether the process has the clock page mapped, so that a new rate takes effect."""
    try:
        return str(path) in Path(f"/proc/{pid}/maps").read_text(encoding="utf-8")
    except OSError:
        return False
