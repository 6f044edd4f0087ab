"""Check that a new copy of a VM either boots afresh or continues from the previous copy's
memory.
"""

from collections.abc import Mapping

from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.violation import Violation
from protocol.names import AttemptId


def check_continuity(
    worker: SimWorker, last: SimWorker, sources: Mapping[AttemptId, SimWorker]
) -> None:
    """Check `worker` against `last`, the copy that ran before it.

    It must boot at a higher epoch or resume from the memory that `last` had. Raises Violation
    otherwise.
    """
    last.advance()
    if worker.is_cold:
        if worker.epoch <= last.epoch:
            raise Violation(
                "I2",
                f"{worker.vm} boots at epoch {worker.epoch} after it ran at epoch {last.epoch}",
            )
    elif worker.is_restored:
        _check_restored(worker, last)
    elif worker.attempt is None:
        raise Violation(
            "I9", f"{worker.vm} resumes on {worker.incarnation} after another copy has run"
        )
    else:
        _check_migrated(worker, sources[worker.attempt], last)


def _check_restored(worker: SimWorker, last: SimWorker) -> None:
    """Check that a restored copy has the pages of the copy that ran last, and a higher epoch."""
    if worker.pages != last.pages or worker.epoch <= last.epoch:
        raise Violation(
            "I32",
            f"{worker.vm} was restored on {worker.incarnation} at step {worker.steps}, epoch "
            f"{worker.epoch}, but last ran at step {last.steps}, epoch {last.epoch}",
        )


def _check_migrated(worker: SimWorker, source: SimWorker, last: SimWorker) -> None:
    """Check that a migrated copy has exactly the source's pages, and that those are not stale."""
    if worker.memory != source.pages:
        raise Violation(
            "I5",
            f"the memory of {worker.vm} on {worker.incarnation} (step {worker.steps}) differs "
            f"from that on {source.incarnation} (step {source.steps})",
        )
    if source is last:
        return
    if not source.is_cold or worker.epoch <= last.epoch:
        raise Violation("I16", f"{worker.vm} resumes from stale memory: it has run elsewhere since")
