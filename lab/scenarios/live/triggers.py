"""Waiting for a migration step or for a trigger's conditions on a live lab."""

import contextlib
from collections.abc import AsyncIterator

from agent.migration.source import words_of_consent
from cli.errors import NoApi
from lab.cluster import Cluster
from lab.errors import LabError
from lab.polling import until
from lab.scenarios.conditions import holds
from lab.scenarios.live.faults import LiveFaults
from lab.scenarios.live.observe import Looks
from lab.scenarios.triggers import Trigger
from protocol.names import AttemptId, Step

WITHIN_S = 60.0


class Missed(LabError):
    """A migration ended before it was observed at the awaited step, so the run proves nothing."""

    code = "missed"


class LiveMoments:
    """Polls one lab until a step is reached or a trigger's conditions hold."""

    def __init__(self, cluster: Cluster, seen: Looks, faults: LiveFaults) -> None:
        self._cluster, self._seen, self._faults = cluster, seen, faults
        self.newest = 0
        """The number of the newest known migration attempt."""

    def at(self, when: Step | Trigger) -> contextlib.AbstractAsyncContextManager[None]:
        """Return a context that is entered when the step or trigger occurs.

        Raises LabError on timeout, and TriggerMissed if the migration ends first.
        """
        return self._reached(when) if isinstance(when, Step) else self._met(when)

    @contextlib.asynccontextmanager
    async def _reached(self, step: Step) -> AsyncIterator[None]:
        """Wait until the newest attempt is at this step and still open.

        The commit (S11) is too short to observe. The coordinator is therefore paused during the
        final transfer (S9): the source goes on to request the commit, and the request stays pending
        until the block ends.
        """
        if step is not Step.COMMIT:
            await self._see(step)
            yield
            return
        await self._see(Step.LAST_PAGES)
        async with self._faults.leader_held():
            await self._see_consent()
            yield

    @contextlib.asynccontextmanager
    async def _met(self, trigger: Trigger) -> AsyncIterator[None]:
        """Wait until all conditions hold in the same observation."""

        async def look() -> bool | None:
            try:
                sight = await self._seen.sight()
            except NoApi:
                return None  # no leader at the moment
            if all(holds(one, sight) for one in trigger.conditions):
                return True
            if trigger.watches_a_migration and sight.outcomes.get(self.newest):
                raise Missed(
                    f"attempt {self.newest} ended before the trigger's conditions were observed"
                )
            return None

        await until("the conditions of a 'when' line were not met", look, WITHIN_S)
        yield

    async def _see(self, step: Step) -> None:
        async def look() -> bool | None:
            self._seen.guests()
            rows = await self._cluster.api.get("/attempts")
            if not rows or rows[0]["attempt"] < self.newest:
                return None  # a drain has not started its migration yet
            self.newest, live = rows[0]["attempt"], rows[0]["live"]
            if live is None:
                raise Missed(
                    f"attempt {self.newest} ended before it was observed at {step.value} "
                    f"({step.description})"
                )
            return live["step"] == step.value or None

        await until(f"no migration reached {step.value} ({step.description})", look, WITHIN_S)

    async def _see_consent(self) -> None:
        """Wait for the commit request in the source's log, since the paused coordinator cannot be
        queried.
        """
        words = words_of_consent(AttemptId(self.newest))
        logs = [self._cluster.lab.log_path(node.name) for node in self._cluster.lab.nodes]

        async def look() -> bool | None:
            return any(words in log.read_text(errors="replace") for log in logs) or None

        await until(f"attempt {self.newest} did not request the commit", look, WITHIN_S)
        if self._seen.guests().runs:
            raise Missed(f"attempt {self.newest} was decided before the coordinator was paused")
