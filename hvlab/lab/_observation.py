"""The methods of `Lab` that read the cluster's state and history, or wait for a state."""

import asyncio
import contextlib
import inspect
import linecache
from collections.abc import AsyncIterator, Callable
from pathlib import Path

from hvlab._plugin.progress import Wait
from hvlab._shared import in_thread
from hvlab.clients import Clients
from hvlab.errors import Inconclusive, NotSeen, Refused, Unreachable, is_expected
from hvlab.lab._base import LabBase
from hvlab.lab._disruptions import read_account
from hvlab.state import ClusterState, Disruption, Event, Vm, cluster_state, read

__tracebackhide__ = is_expected

WITHIN_S = 30.0
CONNECTIONS_MAX = 1000
LOOK_EVERY_S = 0.05


class LabObservation(LabBase):
    async def vm(self, name: str) -> Vm:
        """Return the VM's current state.

        ```python
        assert (await lab.vm("sql01")).node == "node2"
        ```
        """
        return read(Vm, await self._vm_row(name))

    async def state(self) -> ClusterState:
        """Return the cluster's current state.

        ```python
        assert (await lab.state()).nodes["node1"].state == "Up"
        ```
        """
        # Drains first, so that one that has completed never comes with a VM still on its node.
        nodes = []
        with contextlib.suppress(Refused):  # there is no cluster; any other refusal recurs below
            nodes = await self._api.get("/nodes")
        status = await self._api.get("/status")
        vms = await self._api.get("/vms")
        volumes = await self._api.get("/volumes") if status.get("volumes") else []
        return cluster_state(status, vms, nodes, volumes)

    async def expect(
        self, holds: Callable[[ClusterState], object], within_s: float = WITHIN_S
    ) -> ClusterState:
        """Wait until `holds(state)` is true, and return that state.

        The result of `holds` is awaited if it can be. On timeout, raises `NotSeen`, which fails the
        test and shows the last state. A comparison with `steps` that are not known is not yet true.

        ```python
        await lab.expect(lambda cluster: cluster.nodes["node1"].state == "Down", within_s=10)
        ```
        """
        wait = Wait(within_s)
        seen: ClusterState | Unreachable
        while True:
            cause = None
            try:
                seen = await self.state()
            except Unreachable as exc:
                seen = exc
            else:
                try:
                    if await _evaluate(holds, seen):
                        return seen
                except TypeError as error:
                    if not _with_unknown_steps(seen):
                        raise
                    cause = error
            if wait.has_expired:
                message = f"condition not met within {within_s:g} s; last state: {seen}"
                raise NotSeen(message) from cause
            if wait.is_report_due:
                wait.report(_describe(holds))
            await asyncio.sleep(LOOK_EVERY_S)

    async def expect_always(
        self, holds: Callable[[ClusterState], object], for_s: float
    ) -> ClusterState:
        """Assert that `holds(state)` is true whenever it is polled, and return the last state.

        Raises `NotSeen` as soon as it is false, and `Inconclusive` if the state cannot be read.

        ```python
        await lab.expect_always(lambda cluster: cluster.has_quorum, for_s=1)
        ```
        """
        began_s = asyncio.get_running_loop().time()
        while True:
            passed_s = asyncio.get_running_loop().time() - began_s
            try:
                seen = await self.state()
            except Unreachable as error:
                raise Inconclusive(f"the condition could not be checked: {error}") from None
            try:
                is_true = await _evaluate(holds, seen)
            except TypeError as error:
                if not (names := _with_unknown_steps(seen)):
                    raise
                raise Inconclusive(f"the steps of {', '.join(names)} are not known") from error
            if not is_true:
                raise NotSeen(f"condition false after {passed_s:.1f} of {for_s:g} s; state: {seen}")
            if passed_s >= for_s:
                return seen
            await asyncio.sleep(LOOK_EVERY_S)

    @contextlib.asynccontextmanager
    async def clients(self, vm: str, connections: int = 1) -> AsyncIterator[Clients]:
        """Keep TCP clients talking to a VM with the workload `service` during the block.

        Raises `Inconclusive` if the block ends before any reply or error.

        ```python
        async with lab.clients("web01", connections=10) as clients:
            await lab.migrate("web01")
        assert clients.dropped == 0
        ```
        """
        if not 1 <= connections <= CONNECTIONS_MAX:
            raise ValueError(f"invalid connections {connections}: expected 1 to {CONNECTIONS_MAX}")
        observer = (await in_thread(self._connection.find_site)).observer()
        clients = Clients()
        try:
            await in_thread(lambda: observer.ask("clients", vm, str(connections)))
            yield clients
            result = await in_thread(lambda: observer.ask("stop"))
            clients._result = result
            self._lifetime.client_results.append(result)
        finally:
            observer.kill()
        if not clients.replies and not clients.dropped:
            raise Inconclusive(f"the block ended before {vm} had replied to any client")

    async def disruptions(
        self, vm: str | None = None, *, longer_than_s: float = 0.0
    ) -> list[Disruption]:
        """Return the pauses, restarts, disk stalls and clients' outages so far, oldest first.

        The lab needs `check`. Restarts, and what has not ended, count whatever their length. Raises
        `Inconclusive` if a VM could not be observed.

        ```python
        assert await lab.disruptions(longer_than_s=0.2) == []
        ```
        """
        account = await in_thread(
            lambda: read_account(self._lifetime.check.process, self._lifetime.client_results)
        )
        return account.select(vm, longer_than_s)

    async def events(self, *, after: int = 0, **filters: str | int) -> list[Event]:
        """Return the events after index `after`, oldest first.

        `filters` are the parameters of `GET /log`; see docs/reference/api-operations.md. After
        `reset_between_tests`, the events begin with the test.

        ```python
        assert [event.node for event in await lab.events(id=1135)] == ["node1"]
        ```
        """
        events: list[Event] = []
        after = max(after, self._lifetime.beginning.event_index)
        while rows := await self._api.get("/log", after=after, **filters):  # a page at a time
            events += [read(Event, row) for row in rows]
            if "limit" in filters:
                break
            after = events[-1].index
        return events


def _with_unknown_steps(state: ClusterState) -> list[str]:
    """Return the VMs whose `steps` is None, so that a comparison with it raises TypeError."""
    return [vm.name for vm in state.vms.values() if vm.steps is None]


def _describe(holds: Callable[[ClusterState], object]) -> str:
    """Return the place and the first line of a condition."""
    code = getattr(holds, "__code__", None)
    if code is None:
        return f"the condition {holds!r}"
    line = linecache.getline(code.co_filename, code.co_firstlineno).strip()
    return f"the condition at {Path(code.co_filename).name}:{code.co_firstlineno}: {line}"


async def _evaluate(holds: Callable[[ClusterState], object], state: ClusterState) -> bool:
    result = holds(state)
    while inspect.isawaitable(result):
        result = await result
    if inspect.isgenerator(result):
        raise TypeError("the condition is a generator, which is always true: use all() or any()")
    return bool(result)
