"""Waits for moments that no clock tells, on a real lab: a step of a migration, or conditions."""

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
    """A migration was over before it was seen at a step: the story was not told."""


class LiveMoments:
    """Of one lab."""

    def __init__(self, cluster: Cluster, seen: Looks, faults: LiveFaults) -> None:
        self._cluster, self._seen, self._faults = cluster, seen, faults
        self.newest = 0
        """The newest attempt of a migration that is known of."""

    def at(self, when: Step | Trigger) -> contextlib.AbstractAsyncContextManager[None]:
        """Inside, it is that moment. LabError if it does not come, Missed if nobody saw it."""
        return self._reached(when) if isinstance(when, Step) else self._met(when)

    @contextlib.asynccontextmanager
    async def _reached(self, step: Step) -> AsyncIterator[None]:
        """The newest attempt stands at this step, and must still be open.

        Nobody would be quick enough for S11. So the coordinator is frozen at S9: the source goes on
        to its consent, which nobody hears until this is over.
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
        """Its conditions hold, all at one look."""

        async def look() -> bool | None:
            try:
                sight = await self._seen.sight()
            except NoApi:
                return None  # nobody leads just now
            if all(holds(one, sight) for one in trigger.conditions):
                return True
            if trigger.watches_a_migration and sight.outcomes.get(self.newest):
                raise Missed(f"attempt {self.newest} was over before its moment was seen")
            return None

        await until("the conditions of a line did not come to hold", look, WITHIN_S)
        yield

    async def _see(self, step: Step) -> None:
        async def look() -> bool | None:
            self._seen.guests()
            rows = await self._cluster.api.get("/attempts")
            if not rows or rows[0]["attempt"] < self.newest:
                return None  # a drain has not begun yet
            self.newest, live = rows[0]["attempt"], rows[0]["live"]
            if live is None:
                raise Missed(f"attempt {self.newest} was over before it was seen at {step.value}")
            return live["step"] == step.value or None

        await until(f"no attempt came to {step.value}", look, WITHIN_S)

    async def _see_consent(self) -> None:
        """Told by the source's own log, since the coordinator cannot be asked."""
        words = words_of_consent(AttemptId(self.newest))
        logs = [self._cluster.lab.log_path(node.name) for node in self._cluster.lab.nodes]

        async def look() -> bool | None:
            return any(words in log.read_text(errors="replace") for log in logs) or None

        await until(f"attempt {self.newest} did not come to its consent", look, WITHIN_S)
        if self._seen.guests().runs:
            raise Missed(f"attempt {self.newest} was decided before its coordinator was frozen")
