"""`Lab`: a cluster of real processes that lives as long as a test needs it.

This file starts, checks, resets and stops a lab. Its state is in `_base.py`, and the methods that a
test calls are in `_vms.py`, `_faults.py`, `_observation.py`, `_guests.py` and `_scripts.py`.
"""

# Releases have offered the constants and the types of the signatures here, so these imports stay.
# ruff: noqa: F401
import asyncio
import contextlib
import os
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from types import TracebackType
from typing import Any, Self

from hvlab._plugin.names import OVERDUE, REFUSED, UNCHECKED
from hvlab._plugin.notes import add_note, warn
from hvlab.calls import Call
from hvlab.clients import Clients
from hvlab.errors import (
    Failed,
    Inconclusive,
    LabError,
    NotSeen,
    Refused,
    Unreachable,
    Violated,
    is_expected,
)
from hvlab.faults import ArmedFault, Fault, FaultCommand, FaultName, FaultOptions
from hvlab.io import redirects
from hvlab.io.api import Api
from hvlab.io.command import in_thread
from hvlab.io.site import Site
from hvlab.lab._base import COMPOSE_OWNER as COMPOSE_OWNER
from hvlab.lab._base import OF_NODES as OF_NODES
from hvlab.lab._base import SITE_COMMANDS as SITE_COMMANDS
from hvlab.lab._base import TRANSCRIPTS_MAX as TRANSCRIPTS_MAX
from hvlab.lab._base import Argument as Argument
from hvlab.lab._base import Option as Option
from hvlab.lab._baseline import Baseline, find_beginning, return_to_baseline, take_baseline
from hvlab.lab._faults import CUTS as CUTS
from hvlab.lab._faults import LabFaults
from hvlab.lab._guests import LOOKUP_TIMEOUT_S as LOOKUP_TIMEOUT_S
from hvlab.lab._guests import LabGuests
from hvlab.lab._observation import CONNECTIONS_MAX as CONNECTIONS_MAX
from hvlab.lab._observation import LOOK_EVERY_S as LOOK_EVERY_S
from hvlab.lab._observation import WITHIN_S as WITHIN_S
from hvlab.lab._scripts import LabScripts
from hvlab.lab._vms import LabVms
from hvlab.options import MigrateOptions, VmOptions
from hvlab.remoting import CommandFailed, CommandResult, ScriptFailed, ScriptResult, WinrmEndpoint
from hvlab.state import ClusterState, Disruption, Event, Migration, Vm

__tracebackhide__ = is_expected

_OPEN_LABS: list["Lab"] = []
"""This process's labs, for the pytest plugin."""


class Lab(LabVms, LabFaults, LabGuests, LabScripts):
    """A cluster for testing migrations and faults. It stops when the context or this process exits.

    ```python
    async with Lab(nodes=3) as lab:
        await lab.create_vm("sql01", node="node1")
        await lab.fault("kill", "node1")
        await lab.expect(lambda cluster: cluster.vms["sql01"].node != "node1")
    ```

    The nodes are named node1, node2 and so on, and a node is declared down after 2.5 s without
    heartbeats. For any other setup, pass `topology`: a file path, YAML text, or the name of a
    bundled topology. `fabric` selects how the networks are implemented. `relay` enables link faults
    on the default fabric too. `winrm` gives each node a WinRM endpoint. Outside an event loop, use
    a plain `with`.

    `personality` is the Windows Server version to emulate, such as "2022", in place of the
    topology's. It brings that version's defaults: later ones take longer to declare a node down,
    and from 2016 on its VMs then wait four minutes for it. With `strict`, the lab behaves as that
    version also where hvlab is otherwise lenient.

    With `check`, the invariant checker watches the lab. Leaving the context then raises `Violated`
    if, for example, a VM ran twice, an acknowledged write was lost, or a migration changed a
    guest's memory. `compare_memory=False` leaves out the last, and its cost in processor time.
    """

    @classmethod
    def connect(
        cls, api: str | None = None, *, check: bool = False, compare_memory: bool = True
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
        lab = cls(check=check, compare_memory=compare_memory)
        lab.api, lab._is_connected = api or os.environ.get("HVLAB_API", ""), True
        if not lab.api:
            raise ValueError("no API given: pass its URL, or set HVLAB_API")
        return lab

    def __enter__(self) -> Self:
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
                self._conclude()
            elif isinstance(error, Exception):
                self._add_violations(error)
        finally:
            try:
                if self._is_connected:
                    self._heal_own_faults()
                    if self._checker is not None and self._is_checking:
                        with contextlib.suppress(LabError):
                            self._checker.ask("stop")  # which restores the cluster's property
            finally:
                self._stop()

    async def __aenter__(self) -> Self:
        try:
            await asyncio.to_thread(self._start)
        except BaseException:
            self._stop()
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

    def _start(self) -> None:
        if self._is_connected:
            status = self._command.ask("status", *self._selector)
            self.name = status["cluster"] or ""
            self.nodes = tuple(node["name"] for node in status["nodes"])
            self.apis = tuple(url.strip() for url in self.api.split(","))
            self._api = Api(self.apis)
            self._pool.start()
        else:
            self._bring_up()
        self._begin_check()
        _OPEN_LABS.append(self)

    def _bring_up(self) -> None:
        if not self._is_compose:
            self._command.start()
            self._site = Site(name=self.name, env=self._command.env)
        with tempfile.NamedTemporaryFile("w", suffix=".yaml") as file:
            topology = self._topology
            if "\n" in topology:
                file.write(topology)
                file.flush()
                topology = file.name
            started = self._command.ask("up", topology, "--name", self.name, *self._options)
        self.api, self.nodes = started["api"], tuple(node["name"] for node in started["nodes"])
        self.logs = Path(started["state_dir"]) / "logs"
        self.apis = tuple(coordinator["api"] for coordinator in started["coordinators"])
        self._api = Api(self.apis)
        self.endpoints = _endpoints(started["winrm"]) if "winrm" in started else {}
        self._pool.start()
        if self._is_compose:
            self._use_site(Site(container=started["container"], env=self._command.env))

    def _begin_check(self) -> None:
        if self._checks and not self._is_checking:
            self._checker = self._checker or self._find_site().observer()
            words = ["memory"] if self._compares_memory else []
            words += ["restore"] if self._is_connected else []
            self._checker.ask("check", *words)
            self._is_checking = True

    def _conclude(self, *, ends_test: bool = False) -> bool:
        """Give the verdicts of the checker and the armed faults. Return whether those healed.

        With `ends_test`, the lab lives on, and so do the faults of fixtures with a wider scope.
        """
        needs_evidence = ends_test or not self._has_judged_a_test
        self._has_judged_a_test |= ends_test
        self._unawaited.conclude()
        self._conclude_check(needs_evidence=needs_evidence)
        return self._faults.conclude(
            lambda: self._find_site().ask("fault", "list"), keeps_shared=ends_test
        )

    def _conclude_check(self, *, needs_evidence: bool) -> None:
        """The time between the last test and the lab's end may have nothing to examine."""
        if self._checker is None or not self._is_checking:
            return
        self._is_checking = False
        verdict = self._checker.ask("stop")
        overdue = verdict.get("overdue", ())
        if needs_evidence:
            for text in verdict.get("unchecked", ()):  # an older container has none
                add_note(UNCHECKED, text)
        if verdict["violations"]:
            raise Violated("\n".join([*verdict["violations"], *overdue]))
        for text in overdue:
            warn(OVERDUE, text)
        if verdict["doubt"] and needs_evidence:
            raise Inconclusive(f"the checker {verdict['doubt']}", "inconclusive")

    def _add_violations(self, error: Exception) -> None:
        """End the check of a test that has failed, and note the violations, which may say why."""
        violations, overdue = self._end_failed_check()
        for text in (*violations, *overdue):
            error.add_note(f"Violated: {text}")

    def _end_failed_check(self) -> tuple[Sequence[str], Sequence[str]]:
        """Return the violations and the missed time bounds of a test that has not passed."""
        self._has_judged_a_test = True
        if self._checker is not None and self._is_checking:
            self._is_checking = False
            with contextlib.suppress(LabError):
                verdict = self._checker.ask("stop")
                return verdict["violations"], verdict.get("overdue", ())
        return (), ()

    def _members(self) -> set[str]:
        """Return the nodes that are members of the cluster now. Blocks."""
        nodes = self._command.run("status", *self._selector)[1].get("nodes", ())
        return {node["name"] for node in nodes if node["state"] in ("Up", "Paused")}

    def _abandon(self) -> None:
        """End the armed faults and the checker without their verdicts."""
        self._unawaited.forget()
        self._faults.abandon()
        self._is_checking = False
        if self._checker is not None:
            self._checker.kill()

    def _fetch_logs(self) -> None:
        if self._is_compose:
            with contextlib.suppress(LabError):
                self._command.ask("logs")

    def _note_refusals(self) -> None:
        if not self._is_connected and self.api:
            for line in self._refusals.read(self.logs):
                warn(REFUSED, line)

    def _stop(self) -> None:
        with contextlib.suppress(ValueError):
            _OPEN_LABS.remove(self)
        self._abandon()
        self._note_refusals()
        if self._redirects is not None:
            redirects.end(self._redirects)
            self._redirects = None
        self._forwards.end()
        self._site_pool.end()
        self._pool.end()
        if self._shared_command is None:
            self._command.end()
            return
        with contextlib.suppress(LabError):  # it never started, or stops with the command
            self._command.ask("down", "--yes", "--name", self.name)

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
        if self._is_connected or self._is_of_plugin:
            raise Refused(
                "only a lab that your own fixture starts can be reset: write one with "
                'scope="module" around Lab(...)'
            )
        self._baseline = await take_baseline(self.run, self._find_site(), has_real_time=real_time)
        self._beginning = await find_beginning(self._api, self._baseline)

    async def _reset(self, baseline: Baseline) -> None:
        await return_to_baseline(self.run, self._find_site(), baseline)
        self._beginning = await find_beginning(self._api, baseline)
        self._injected.clear()
        self._client_results.clear()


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
