"""Whether a copy of a VM may begin where it begins: anew, or with the memory of the one before."""

from collections.abc import Mapping

from lab.simulation.guest import SimWorker
from lab.simulation.invariants.votes import Violation
from protocol.names import AttemptId


def check_follows(
    worker: SimWorker, last: SimWorker, sources: Mapping[AttemptId, SimWorker]
) -> None:
    """Another copy ran before: this one starts anew under a higher epoch, or goes on where that one
    stopped.
    """
    last.advance()
    if worker.is_cold:
        if worker.epoch <= last.epoch:
            raise Violation(
                "I2",
                f"{worker.vm} starts anew under epoch {worker.epoch}, after epoch {last.epoch}",
            )
    elif worker.is_restored:
        _was_saved(worker, last)
    elif worker.attempt is None:
        raise Violation(
            "I9", f"{worker.vm} returns on {worker.incarnation} from before a hand-over"
        )
    else:
        _travelled(worker, sources[worker.attempt], last)


def _was_saved(worker: SimWorker, last: SimWorker) -> None:
    """Its pages were in a file: they are those of the copy that ran last, and nobody used them."""
    if worker.pages != last.pages or worker.epoch <= last.epoch:
        raise Violation(
            "I32",
            f"{worker.vm} goes on with {worker.steps} steps on {worker.incarnation} under epoch"
            f" {worker.epoch}, after {last.steps} steps under epoch {last.epoch}",
        )


def _travelled(worker: SimWorker, source: SimWorker, last: SimWorker) -> None:
    """Its pages are the source's, to the last one."""
    if worker.memory != source.pages:
        raise Violation(
            "I5",
            f"the memory of {worker.vm} on {worker.incarnation} is not what it was on"
            f" {source.incarnation}: {worker.steps} steps and {source.steps}",
        )
    if source is last:
        return
    if not source.is_cold or worker.epoch <= last.epoch:
        raise Violation("I16", f"{worker.vm} goes on with pages from before it ran elsewhere")
