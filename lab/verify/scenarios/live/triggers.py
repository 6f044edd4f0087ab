"""Waiting for a migration step or for a trigger's conditions on a live lab."""

import contextlib
from collections.abc import AsyncIterator

from agent.migration.source import commit_request_log_text
from cli.errors import Unreachable
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import Cluster
from lab.verify.scenarios.conditions import evaluate
from lab.verify.scenarios.live.faults import LiveFaults
from lab.verify.scenarios.live.observe import LabObserver
from lab.verify.scenarios.triggers import Trigger
from protocol.names import AttemptId, Step

TIMEOUT_S = 60.0


class TriggerMissed(LabError):
    """A migration ended before it was observed at the awaited step, so the run proves nothing."""

    code = "missed"


class TriggerWaiter:
    """Polls one lab until a step is reached or a trigger's conditions hold."""

    def __init__(self, cluster: Cluster, observer: LabObserver, faults: LiveFaults) -> None:
        self._cluster, self._observer, self._faults = cluster, observer, faults
        self.newest_attempt = 0
        """The number of the newest known migration attempt."""

    def at(self, when: Step | Trigger) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context that is entered when the step or trigger occurs.

        Raises LabError on timeout, and TriggerMissed if the migration ends first.
        """
        return self._at_step(when) if isinstance(when, Step) else self._at_trigger(when)

    @contextlib.asynccontextmanager
    async def _at_step(self, step: Step) -> AsyncIterator[None]:
        """Wait until the newest attempt is at this step and still open.

        The commit (S11) is too short to observe. The coordinator is therefore paused during the
        final transfer (S9): the source goes on to request the commit, and the request stays pending
        until the block ends.
        """
        if step is not Step.COMMIT:
            await self._wait_for_step(step)
            yield
            return
        await self._wait_for_step(Step.LAST_PAGES)
        async with self._faults.leader_paused():
            await self._wait_for_commit_request()
            yield

    @contextlib.asynccontextmanager
    async def _at_trigger(self, trigger: Trigger) -> AsyncIterator[None]:
        """Wait until all conditions hold in the same observation."""

        async def probe() -> bool | None:
            try:
                observation = await self._observer.observe()
            except Unreachable:
                return None  # no leader at the moment
            if all(evaluate(condition, observation) for condition in trigger.conditions):
                return True
            if trigger.watches_a_migration and observation.outcomes.get(self.newest_attempt):
                raise TriggerMissed(
                    f"attempt {self.newest_attempt} ended before the trigger's conditions were "
                    "observed"
                )
            return None

        await until("the conditions of a 'when' line were not met", probe, TIMEOUT_S)
        yield

    async def _wait_for_step(self, step: Step) -> None:
        async def probe() -> bool | None:
            self._observer.sample_guests()
            rows = await self._cluster.api.attempts()
            if not rows or rows[0]["attempt"] < self.newest_attempt:
                return None  # a drain has not started its migration yet
            self.newest_attempt, live = rows[0]["attempt"], rows[0]["live"]
            if live is None:
                raise TriggerMissed(
                    f"attempt {self.newest_attempt} ended before it was observed at {step.value} "
                    f"({step.description})"
                )
            return live["step"] == step.value or None

        await until(f"no migration reached {step.value} ({step.description})", probe, TIMEOUT_S)

    async def _wait_for_commit_request(self) -> None:
        """Wait for the commit request in the source's log, since the paused coordinator cannot be
        queried.
        """
        marker = commit_request_log_text(AttemptId(self.newest_attempt))
        logs = [self._cluster.lab.log_path(node.name) for node in self._cluster.lab.nodes]

        async def probe() -> bool | None:
            return any(marker in log.read_text(errors="replace") for log in logs) or None

        await until(f"attempt {self.newest_attempt} did not request the commit", probe, TIMEOUT_S)
        if self._observer.sample_guests().running_on:
            raise TriggerMissed(
                f"attempt {self.newest_attempt} was decided before the coordinator was paused"
            )
