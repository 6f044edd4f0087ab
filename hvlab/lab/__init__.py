"""`Lab`: a cluster of real processes that lives as long as a test needs it.

This file starts and stops a lab. `_connection.py` reaches it, and `_lifetime.py` has what begins
and ends with each test. The methods that a test calls are in `_vms.py`, `_faults.py`,
`_observation.py`, `_guests.py` and `_scripts.py`.
"""

import asyncio
import contextlib
import os
import tempfile
from collections.abc import Iterable, Iterator, Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from hvlab._set_up.inputs import Inputs, recording
from hvlab._shared import in_thread
from hvlab.errors import Refused, is_expected
from hvlab.lab._faults import LabFaults
from hvlab.lab._guests import LabGuests
from hvlab.lab._kept import KeptLab
from hvlab.lab._lifetime import FAILURE_LISTENERS, OPEN, Lifetime
from hvlab.lab._scripts import LabScripts
from hvlab.lab._vms import LabVms
from hvlab.named_clients import LabClients
from hvlab.remoting import WinrmEndpoint

__tracebackhide__ = is_expected


class Lab(LabVms, LabFaults, LabGuests, LabScripts):
    """A cluster for testing migrations and faults. It stops when the context or this process exits.

    ```python
    async with Lab(nodes=3) as lab:
        await lab.create_vm("sql01", node="node1")
        await lab.fault("kill", "node1")
        await lab.expect(lambda cluster: cluster.vms["sql01"].node != "node1")
    ```

    There are three `nodes` by default. They are named node1, node2 and so on, and a node is
    declared down after 2.5 s without heartbeats. For any other setup, pass `topology` instead: a
    file path, YAML text with a line break, or the name of a bundled topology. Outside an event
    loop, use a plain `with`.

    `fabric` selects how the networks are implemented: "loopback", "netns" or "compose". `relay`
    enables link faults on "loopback" too. `winrm` gives each node a WinRM endpoint.

    `personality` is the Windows Server version to emulate, such as "2022", in place of the
    topology's. It brings that version's defaults: later ones take longer to declare a node down,
    and from 2016 on its VMs then wait four minutes for it. With `strict`, the lab behaves as that
    version also where hvlab is otherwise lenient.

    With `check`, the invariant checker watches the lab. Leaving the context then raises `Violated`
    if, for example, a VM ran twice, an acknowledged write was lost, or a migration changed a
    guest's memory. `compare_memory=False` leaves out the last, and its cost in processor time.

    Leaving the context raises `Inconclusive` if a script has met a gap between hvlab and Windows
    whose name is not among `accept_gaps`.

    `set_up` is an async function that gets the new lab. Its result is kept on disk, and later runs
    skip it: they start from a copy, with the guests' memory. The copy is used until the function,
    a file that it uses, the topology or `cache_key` changes.
    """

    @classmethod
    def connect(
        cls,
        api: str | None = None,
        *,
        check: bool = False,
        compare_memory: bool = True,
        accept_gaps: Iterable[str] = (),
    ) -> Self:
        """Use a cluster that is already running, such as one across machines, and leave it running.

        `api` has the URL of each coordinator, separated by commas; the default is `HVLAB_API`.
        `HVLAB_TOKEN` and `HVLAB_CA_FILE` apply. Faults, clients and `check` need your own lab of
        `hvlab up` or `docker compose up`. Leaving the context heals the faults injected through it.

        ```python
        async with Lab.connect("https://10.0.1.11:8480") as lab:
            await lab.migrate("sql01")
        ```
        """
        lab = cls(check=check, compare_memory=compare_memory, accept_gaps=accept_gaps)
        lab._connection.url = api or os.environ.get("HVLAB_API", "")
        lab._connection.is_external = True
        if not lab.api:
            raise ValueError("no API given: pass its URL, or set HVLAB_API")
        return lab

    def __enter__(self) -> Self:
        if self._kept is not None:
            raise TypeError("a lab with a set_up function needs `async with`")
        try:
            self._start()
        except BaseException:
            self._stop()
            raise
        return self

    def __exit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        try:
            if error is None:
                self._lifetime.judge_rest()
            elif isinstance(error, Exception):
                self._lifetime.add_violations(error)
            if error is not None and not isinstance(error, KeyboardInterrupt | GeneratorExit):
                for listener in FAILURE_LISTENERS[-1:]:
                    listener(self._lifetime)
        finally:
            try:
                if self._connection.is_external:
                    self._lifetime.heal_own_faults()
                    self._lifetime.check.stop()  # which restores the cluster's property
            finally:
                self._stop()

    async def __aenter__(self) -> Self:
        try:
            is_restored = await asyncio.to_thread(self._start)
        except BaseException:
            self._stop()
            raise
        if self._kept is not None:
            try:
                if not is_restored:
                    await self._set_up(self._kept)
                await self._lifetime.begin_after_set_up()
            except BaseException as error:
                await self.__aexit__(type(error), error, error.__traceback__)
                raise
        return self

    async def __aexit__(
        self,
        kind: type[BaseException] | None,
        error: BaseException | None,
        trace: TracebackType | None,
    ) -> None:
        try:
            await in_thread(lambda: self.__exit__(kind, error, trace))
        except asyncio.CancelledError:
            self._stop()  # finish the cleanup even when cancelled, so that nothing is left running
            raise

    def _start(self) -> bool:
        """Return whether the lab is a copy of a kept one."""
        connection = self._connection
        if LabClients.name_of_this_process:
            self._check_may_have_this_process()
        restored = None
        if connection.is_external:
            started = connection.connect()
        else:
            with self._topology_file() as topology:
                restored = self._kept and self._kept.restore(connection, topology)
                started = restored or connection.bring_up(topology, self._options)
            connection.attach(started)
        if connection.has_folder:
            self._lifetime.gaps.follow(self.logs)
        self._begin(started)
        OPEN.append(self._lifetime)
        return restored is not None

    def _begin(self, started: Mapping[str, Any]) -> None:
        self.nodes = tuple(node["name"] for node in started["nodes"])
        if not self._connection.is_external and "winrm" in started:
            self.endpoints = _endpoints(started["winrm"])
        if LabClients.name_of_this_process:
            site = self._connection.find_site()
            self._lifetime.clients.add_this_process(site, self.api)
        self._lifetime.check.begin()

    async def _set_up(self, kept: KeptLab) -> None:
        with recording() as inputs:
            result = await kept.set_up(self)
        if result is not None:
            raise TypeError(
                "set_up has returned a value, which the later runs would lack: return None, and "
                "read what you need from the lab"
            )
        await self._lifetime.require_keepable()
        await in_thread(lambda: self._keep(kept, inputs))

    def _keep(self, kept: KeptLab, inputs: Inputs) -> None:
        """Leave the lab as a later run will find it."""
        self._lifetime.end_set_up()
        self._forwards.end()
        with self._topology_file() as topology:
            started = kept.store(self._connection, topology, inputs)
        if started is None:
            self._lifetime.check.begin()
        else:
            self._connection.attach(started)
            self._begin(started)

    def _check_may_have_this_process(self) -> None:
        if not self._connection.has_folder or self._fabric not in (None, "loopback"):
            raise Refused(
                "under --hvlab-client, a test reaches only labs that it starts on the loopback "
                "fabric: leave the option out, and run the client with Lab.add_client"
            )
        if any(other.clients.has_this_process for other in OPEN):
            raise Refused(
                "under --hvlab-client, a test is the client of one lab at a time, and another "
                "still runs: end that first, or run these tests apart from those of its fixture"
            )

    @contextlib.contextmanager
    def _topology_file(self) -> Iterator[str]:
        """Yield the topology as a command takes it."""
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
            if "\n" in self._topology:
                file.write(self._topology)
                file.flush()
            yield file.name if "\n" in self._topology else self._topology

    def _stop(self) -> None:
        with contextlib.suppress(ValueError):
            OPEN.remove(self._lifetime)
        self._lifetime.abandon()
        self._lifetime.note_refusals()
        self._forwards.end()
        self._connection.close()

    async def reset_between_tests(self, *, real_time: bool = False) -> None:
        """Have pytest start each later test of this lab from the present state of its VMs.

        Call it in a fixture, once the VMs are set up. Before each further test, all faults are
        healed and all nodes are Up. Each VM is back on its node, with the memory and the disks that
        it has now. VMs that were created since are deleted, with their disks.

        In Linux guests, each test's time goes on from this moment. With `real_time`, their clocks
        jump to the host's time before each test begins.

        ```python
        await lab.reset_between_tests()
        ```
        """
        if self._connection.is_external or self._lifetime.is_of_plugin:
            raise Refused(
                "only a lab that your own fixture starts can be reset: write one with "
                'scope="module" around Lab(...)'
            )
        await self._lifetime.take_baseline(has_real_time=real_time)


def lifetime_of(lab: Lab) -> Lifetime:
    """Return the object through which the pytest plugin begins and ends a lab's tests."""
    return lab._lifetime


def _endpoints(winrm: Mapping[str, Any]) -> dict[str, WinrmEndpoint]:
    """Read the `winrm` field of `hvlab up --json`."""
    password = Path(winrm["password_file"]).read_text(encoding="utf-8").strip()
    return {
        endpoint["node"]: WinrmEndpoint(
            **{key: endpoint[key] for key in ("node", "host", "port", "url", "https_url")},
            ca_file=winrm["ca_file"],
            user=winrm["user"],
            password=password,
        )
        for endpoint in winrm["endpoints"]
    }
