"""The clients that the console runs against VMs. All pages share them."""

import asyncio
import contextlib
from collections.abc import AsyncGenerator, Callable
from urllib.parse import urlencode

from cli.errors import CliError
from console.live.client_gaps import Interruption, Sample, interruptions
from console.model.state import ClusterState
from protocol.api.attempts import Attempt

RunClient = Callable[[str, str, str], AsyncGenerator[Sample, None]]
"""Takes the API's URL, a cluster and a VM, and yields samples until closed. Raises CliError."""

CLIENTS_MAX = 4
SAMPLES_MAX = 18_000
"""Half an hour."""


class VmClient:
    """One running client, and what it has measured."""

    def __init__(self, vm: str, source: AsyncGenerator[Sample, None]) -> None:
        self.vm = vm
        self.samples: list[Sample] = []
        self.problem = ""
        """Why the client has ended; empty while the client runs."""

        self._has_clock_stepped = False
        self._events_after = 0
        self._attempts_after = 0
        self.attempts_path = f"/attempts?{urlencode({'vm': vm})}"
        self.task = asyncio.create_task(self._collect(source))

    async def _collect(self, source: AsyncGenerator[Sample, None]) -> None:
        try:
            async with contextlib.aclosing(source):
                async for sample in source:
                    if self.samples and sample.at < self.samples[-1].at:
                        # The wall clock has stepped back, so its times will occur again.
                        self.samples.clear()
                        self._has_clock_stepped = True
                    self.samples.append(sample)
                    del self.samples[:-SAMPLES_MAX]
        except CliError as error:
            self.problem = str(error)

    def interruptions(self, state: ClusterState) -> list[Interruption]:
        """The state's details should have `attempts_path`, as the stream skips short migrations."""
        attempts = {
            known["attempt"]: known for known in state.attempts.values() if known["vm"] == self.vm
        }
        listed: list[Attempt] = state.details.get(self.attempts_path, [])
        for attempt in listed:
            if attempt["ended_at"] is not None or attempt["attempt"] not in attempts:
                attempts[attempt["attempt"]] = attempt
        events = [event for event in state.events if event["vm"] == self.vm]
        if self._has_clock_stepped:
            self._has_clock_stepped = False
            self._events_after = events[-1]["index"] if events else 0
            self._attempts_after = max(attempts, default=0)
        return interruptions(
            self.samples,
            (event for event in events if event["index"] > self._events_after),
            (row for number, row in attempts.items() if number > self._attempts_after),
        )


class Clients:
    """A client runs until it is stopped, its VM is deleted, or the last page is closed."""

    def __init__(self, run: RunClient) -> None:
        self._run = run
        self._running: dict[tuple[str, str], VmClient] = {}
        self._pages = 0

    def of(self, state: ClusterState) -> dict[str, VmClient]:
        """Return the clients of this cluster, by VM."""
        return {
            vm: client
            for (cluster, vm), client in self._running.items()
            if cluster == state.cluster
        }

    def start(self, url: str, state: ClusterState, vm: str) -> None:
        """Start a client, unless the VM has one. Raises CliError."""
        if (known := self.of(state).get(vm)) and not known.problem:
            return
        self.stop(state, vm)
        if len(self._running) >= CLIENTS_MAX:
            names = ", ".join(name for _, name in self._running)
            raise CliError(f"At most {CLIENTS_MAX} clients can run: stop that of one of {names}.")
        self._running[state.cluster, vm] = VmClient(vm, self._run(url, state.cluster, vm))

    def stop(self, state: ClusterState, vm: str) -> None:
        if client := self._running.pop((state.cluster, vm), None):
            client.task.cancel()

    def stop_orphans(self, state: ClusterState) -> None:
        """Stop the clients of deleted VMs, whose addresses may be given to others."""
        for vm in self.of(state):
            if not state.stale and state.vm(vm) is None:
                self.stop(state, vm)

    def on_page_opened(self) -> None:
        self._pages += 1

    def on_page_closed(self) -> None:
        self._pages -= 1
        while self._running and not self._pages:
            self._running.popitem()[1].task.cancel()
