"""Control of node clocks.

A node whose topology gives it a clock rate can have that rate changed while the lab runs.
"""

from pathlib import Path

from agent.io.clock import ClockPage
from cli.errors import Inconclusive
from lab.errors import LabError
from lab.home import LabRecord

CLOCK_RATES = (0.99, 1.01)
"""The lowest and highest rate of a node's clock, relative to the host's."""

CLOCK_DRIFT = 0.01
"""The drift that leases allow for in a lab with such clocks."""


def clock_path(folder: Path, node: str) -> Path:
    """Return the path of the node's clock page in a lab folder."""
    return folder / "clocks" / node


def make_clock(folder: Path, node: str, rate: float) -> Path:
    """Create the node's clock page. Call this before the node starts."""
    path = clock_path(folder, node)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    ClockPage.create(path, rate).close()
    return path


def clock_of(record: LabRecord, node: str) -> ClockPage | None:
    """Open the node's clock page. Return None if the node uses the host's clock."""
    path = clock_path(record.state_dir, node)
    return ClockPage(path) if path.exists() else None


def turn(record: LabRecord, node: str, rate: float) -> float:
    """Set the rate of a node's clock and return the previous rate."""
    least, most = CLOCK_RATES
    if not least <= rate <= most:
        raise LabError(
            f"clock rate {rate:g} exceeds the drift that leases allow for: choose {least} to {most}"
        )
    process, path = record.node(node).process, clock_path(record.state_dir, node)
    if not path.exists():
        raise LabError(
            f"{node} uses the host's clock: give it an adjustable one in the topology with nodes: "
            f"{{{node}: {{clock: 1.0}}}}"
        )
    if not _is_followed(path, process.pid):
        raise Inconclusive(f"{node} is not running or has not mapped its clock: restart it first")
    page = ClockPage(path, is_turned=True)
    before = page.rate
    try:
        page.turn(rate)
    except ValueError as exc:
        raise LabError(f"cannot change the clock rate of {node} from {before:g}: {exc}") from exc
    finally:
        page.close()
    return before


def _is_followed(path: Path, pid: int) -> bool:
    """Return whether the process has the clock page mapped, so that a new rate takes effect."""
    try:
        return str(path) in Path(f"/proc/{pid}/maps").read_text(encoding="utf-8")
    except OSError:
        return False
