"""I38: a migration that does not commit leaves the guest on its source, with its memory."""

from collections.abc import Iterable, Mapping
from typing import Any

from lab.verify.simulation.guest import SimWorker
from lab.verify.simulation.violation import Violation


class AbortChecker:
    """Checks each guest that an agent destroys.

    A guest that crashes, or ends with its node's incarnation, is not destroyed in this sense.
    """

    def __init__(self, attempts: Mapping[int, Mapping[str, Any]]) -> None:
        self._attempts = attempts
        self._latest_attempt: dict[SimWorker, int] = {}
        self._excused: set[SimWorker] = set()

    def on_attempt_opened(self, number: int, copies: Iterable[SimWorker]) -> None:
        for worker in copies:
            if worker.incarnation == self._attempts[number]["source_incarnation"]:
                self._latest_attempt[worker] = number

    def excuse(self, worker: SimWorker) -> None:
        """Allow the guest to end: the coordinator ordered that, or its own node was fenced."""
        self._excused.add(worker)

    def on_destroy(self, worker: SimWorker) -> None:
        number = self._latest_attempt.get(worker)
        if number is None or worker in self._excused:
            return
        attempt = self._attempts[number]
        # Later epochs come from other operations, and a later incarnation means a failed node.
        is_same_run = (
            worker.incarnation == attempt["source_incarnation"]
            and worker.epoch <= attempt["epoch"] + 1
        )
        if is_same_run and attempt["decision"] != "committed":
            raise Violation(
                "I38",
                f"{worker.incarnation} ends {worker.vm} without an order, although attempt "
                f"{number} is {attempt['decision']}",
            )

    def forget(self, worker: SimWorker) -> None:
        self._latest_attempt.pop(worker, None)
        self._excused.discard(worker)
