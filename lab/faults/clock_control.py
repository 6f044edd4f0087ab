"""The clocks of a lab's nodes: where its topology gives them rates of their own, they run fast or
slow, and can be turned while the lab runs.
"""

from pathlib import Path

from agent.io.clock import ClockPage
from cli.errors import Inconclusive
from lab.errors import LabError
from lab.home import LabRecord

CLOCK_RATES = (0.99, 1.01)
"""How slow and how fast the clock of a node may run, beside the machine's own."""

CLOCK_DRIFT = 0.01
"""What leases of a lab with such clocks allow for."""


def clock_path(folder: Path, node: str) -> Path:
    """Where a lab in that folder keeps how the node's clock runs."""
    return folder / "clocks" / node


def make_clock(folder: Path, node: str, rate: float) -> Path:
    """Before the node begins."""
    path = clock_path(folder, node)
    path.parent.mkdir(mode=0o700, exist_ok=True)
    ClockPage.create(path, rate).close()
    return path


def clock_of(record: LabRecord, node: str) -> ClockPage | None:
    """How the node's clock runs; None where it is this machine's own."""
    path = clock_path(record.state_dir, node)
    return ClockPage(path) if path.exists() else None


def turn(record: LabRecord, node: str, rate: float) -> float:
    """Let the clock of a node run at another rate from now on; the rate that it had."""
    least, most = CLOCK_RATES
    if not least <= rate <= most:
        raise LabError(
            f"a clock at {rate:g} is further off than leases allow for: choose {least} to {most}"
        )
    process, path = record.node(node).process, clock_path(record.state_dir, node)
    if not path.exists():
        raise LabError(
            f"{node} goes by the clock of this machine: give it one of its own in the topology,"
            f" nodes: {{{node}: {{clock: 1.0}}}}"
        )
    if not _is_followed(path, process.pid):
        raise Inconclusive(f"{node} does not run, or does not look at its clock: restart it first")
    page = ClockPage(path, is_turned=True)
    before = page.rate
    try:
        page.turn(rate)
    except ValueError as exc:
        raise LabError(f"{node} keeps its rate of {before:g}: {exc}") from exc
    finally:
        page.close()
    return before


def _is_followed(path: Path, pid: int) -> bool:
    """Whether that process has the page in its memory: the proof that a turn takes effect."""
    try:
        return str(path) in Path(f"/proc/{pid}/maps").read_text(encoding="utf-8")
    except OSError:
        return False
