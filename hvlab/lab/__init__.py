"""`Lab`: a cluster of real processes that lives as long as a test needs it."""

import asyncio
import contextlib
import inspect
import json
import os
import secrets
import sys
import tempfile
import threading
from collections import deque
from collections.abc import AsyncIterator, Callable, Iterable, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from functools import partial
from pathlib import Path
from types import TracebackType
from typing import Any, Self, Unpack, get_args
from urllib.parse import quote

from hvlab._plugin.names import OVERDUE, REFUSED, UNCHECKED
from hvlab._plugin.notes import add_note, warn
from hvlab._plugin.progress import announce_if_slow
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
    in_python_terms,
    is_expected,
)
from hvlab.faults import (
    HELD_FAULTS,
    UNDO_COMMANDS,
    ArmedFault,
    Fault,
    FaultCommand,
    FaultName,
    FaultOptions,
    HeldFaults,
)
from hvlab.io import redirects
from hvlab.io.api import Api
from hvlab.io.calls import read_calls
from hvlab.io.command import BATCH, Command, CommandPool, in_thread
from hvlab.io.container_images import convert_image
from hvlab.io.guest_ports import PortForwards, PortProbe, find_port
from hvlab.io.program_exec import exec_script, run_in_program
from hvlab.io.program_files import pack_files
from hvlab.io.program_output import read_output, require_program
from hvlab.io.refusals import RefusalReader
from hvlab.io.shell import run_shell
from hvlab.io.site import Site, find_site
from hvlab.io.ssh import run_ssh
from hvlab.lab._baseline import (
    Baseline,
    Beginning,
    find_beginning,
    return_to_baseline,
    take_baseline,
)
from hvlab.lab._disruptions import read_account
from hvlab.lab._new_vm import RESOURCE_PREFIXES, NewVm, translate
from hvlab.lab._port_wait import PortWait
from hvlab.lab._unawaited import UnawaitedCalls
from hvlab.options import MigrateOptions, VmOptions
from hvlab.remoting import CommandFailed, CommandResult, ScriptFailed, ScriptResult, WinrmEndpoint
from hvlab.state import ClusterState, Disruption, Event, Migration, Vm, cluster_state, read

__tracebackhide__ = is_expected

WITHIN_S = 30.0
CONNECTIONS_MAX = 1000
LOOK_EVERY_S = 0.05
TRANSCRIPTS_MAX = 3
LOOKUP_TIMEOUT_S = 2.0
COMPOSE_OWNER = (sys.executable, "-m", "lab.commands.compose_lab")
CUTS = ("cut", "isolate", "drop-outbound", "drop-inbound")
SITE_COMMANDS = ("fault", "power", "client")
"""The commands that need more of a lab than its API."""

_OPEN_LABS: list["Lab"] = []
"""This process's labs, for the pytest plugin."""

Argument = str | float | os.PathLike[str]
Option = Argument | bool | None

OF_NODES = """\
name: lab
timing: {{delay: 500ms}}
networks:
  management: {{subnet: 10.0.1.0/24, gateway: true}}
  migration: {{subnet: 10.0.2.0/24}}
  csv: {{subnet: 10.0.3.0/24, metric: 900}}
nodes: {{{nodes}}}
"""


class Lab:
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

    def __init__(
        self,
        *,
        nodes: int | None = None,
        topology: str | os.PathLike[str] | None = None,
        personality: str | int | None = None,
        strict: bool = False,
        fabric: str | None = None,
        relay: bool = False,
        winrm: bool = False,
        check: bool = False,
        compare_memory: bool = True,
        _command: Command | None = None,
    ) -> None:
        if nodes is not None and topology is not None:
            raise ValueError(
                "pass either nodes or topology, not both: a topology defines its own nodes"
            )
        count = 3 if nodes is None else nodes
        names = (f"node{number}: {{memory: 1GiB}}" for number in range(1, count + 1))
        self._topology = os.fspath(topology or OF_NODES.format(nodes=", ".join(names)))
        self._options = _options(
            {
                "personality": personality,
                "strict": strict,
                "fabric": fabric,
                "relay": relay,
                "winrm": winrm,
            }
        )
        self._is_compose = fabric == "compose"
        self._is_of_plugin = _command is not None
        self._shared_command = None if self._is_compose else _command
        owner = COMPOSE_OWNER if self._is_compose else BATCH
        self._command = self._shared_command or Command(
            owner, holds_fork_server=not self._is_compose
        )
        self._pool = CommandPool(self._command)
        self._site: Site | None = None
        self._site_pool = self._pool
        self._site_lock = threading.Lock()
        self._checks = check
        self._compares_memory = compare_memory
        self._unawaited = UnawaitedCalls()
        self._unawaited.watch(self)
        self._checker: Command | None = None
        self._is_checking = False
        self._has_judged_a_test = False
        self._baseline: Baseline | None = None
        self._beginning = Beginning()
        self._redirects: redirects.Redirects | None = None
        self._refusals = RefusalReader()
        self._client_results: list[Mapping[str, Any]] = []
        self._forwards = PortForwards()
        self._faults = HeldFaults()
        self._injected: list[Fault] = []
        """The handles of this object's faults that need no process."""

        self._transcripts: deque[tuple[str, bytearray]] = deque(maxlen=TRANSCRIPTS_MAX)
        """The latest scripts with what they wrote, for the report of a failed test."""

        self._api = Api(())
        self.name = f"lab-{secrets.token_hex(4)}"
        """The lab's name, for use while debugging a test: `hvlab status --name NAME`."""

        self.api = ""
        """The URL of the HTTP API. Pass it as `HVLAB_API` to a script under test."""

        self.apis: tuple[str, ...] = ()
        """The URL of each coordinator, for a program that must follow a change of leader."""

        self.nodes: tuple[str, ...] = ()
        """The names of the nodes."""

        self.logs = Path()
        """The folder of the process logs. It is deleted with the lab."""

        self.endpoints: Mapping[str, WinrmEndpoint] = {}
        """The WinRM endpoints by node; empty unless the lab has `winrm`."""

        self._is_connected = False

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

    @property
    def _selector(self) -> tuple[str, str]:
        """The option that points a command at this lab."""
        return (
            ("--name", self.name)
            if self._has_folder
            else ("--api", ",".join(self.apis) or self.api)
        )

    @property
    def _has_folder(self) -> bool:
        return not self._is_connected and not self._is_compose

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

    def _use_site(self, site: Site) -> Site:
        self._site = site
        if site.container:
            self._site_pool = CommandPool(self._command, site.batch)
            self._site_pool.start()
        return site

    def _find_site(self) -> Site:
        with self._site_lock:
            return self._site or self._use_site(find_site(self.api, self._command))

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

    def _heal_own_faults(self) -> bool:
        """Heal them, and wait until the cluster has settled. Return whether there were any."""
        for held in reversed(self._faults.active):
            held._release()
        own = (*self._faults.all, *(fault for fault in self._injected if not fault._is_released))
        had_faults = bool(own or self._injected)
        self._injected.clear()
        self._faults.awaiting_hit.clear()
        self._heal_ids([fault.id for fault in own if fault.id])
        return had_faults

    def _heal_ids(self, ids: list[int]) -> None:
        """Heal those faults that have not ended, and wait until the cluster has settled. Blocks."""
        if ids:
            self._find_site().ask("fault", "heal", *(f"--id={each}" for each in ids))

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
            self._command.ask("down", "--name", self.name)

    async def run(self, *words: Argument, **options: Option) -> Any:
        """Run an `hvlab` command with `--json` and return its parsed output. See `hvlab --help`.

        Raises `Failed` if an operation ends without the requested state. Calls run concurrently.

        ```python
        await lab.run("drain", "node1")
        await lab.run("quorum", "set", "NodeMajority")
        ```
        """
        if words and words[0] in SITE_COMMANDS:
            site = await in_thread(self._find_site)
            return await self._site_pool.ask(*map(_word, words), *site.selector, *_options(options))
        command = [*map(_word, words), *self._selector, *_options(options)]
        # A lab stops with the process that started it.
        if command[0] in ("up", "down") and not self._is_compose:
            return await in_thread(lambda: self._command.ask(*command))
        return await self._pool.ask(*command)

    async def powershell(
        self,
        script: str | os.PathLike[str],
        *arguments: Argument,
        node: str | None = None,
        check: bool = True,
        within_s: float = 120.0,
    ) -> ScriptResult:
        """Run PowerShell code, or a script file with its arguments, as `hvlab shell` does.

        A `str` is code and a `Path` is a file. `node` is the node that it runs on. With `check`, an
        error record or an exit code other than 0 raises `ScriptFailed`. The lab needs no `winrm`.

        ```python
        assert (await lab.powershell("(Get-ClusterNode node1).State")).output == ["Up"]
        await lab.powershell(Path("drain.ps1"), "-Node", "node1")
        ```
        """
        if not isinstance(script, str):
            source = ["--file", os.fspath(script), "--", *map(_word, arguments)]
        elif arguments:
            raise ValueError("arguments need a script file: pass it as a Path, not as a str")
        else:
            source = ["--command", script]
        transcript = bytearray()
        self._transcripts.append((source[1], transcript))
        words = [*self._selector, *_options({"node": node}), *source]
        result = await run_shell(words, within_s, transcript)
        if check and (result.errors or result.exit_code):
            raise ScriptFailed(result)
        return result

    async def ssh(
        self, vm: str, command: str, *, check: bool = True, within_s: float = 180.0
    ) -> CommandResult:
        """Run a shell command line in a Linux VM, after waiting for its boot.

        With `check`, an exit code other than 0 raises `CommandFailed`. Raises `Inconclusive` if the
        connection is lost, as in a failover, or after `within_s`.

        ```python
        assert (await lab.ssh("web01", "redis-cli ping")).stdout.strip() == "PONG"
        ```
        """
        await self._refuse_in_containers("ssh sessions")
        result = await run_ssh(self.name, vm, command, within_s)
        if check and result.exit_code:
            raise CommandFailed(result)
        return result

    async def exec(
        self, vm: str, command: str | Sequence[str], *, check: bool = True, within_s: float = 180.0
    ) -> CommandResult:
        """Run a command of a VM's container image, once its program has started.

        It has the program's user, folder and environment. A `str` is split into words, and no shell
        expands it. `check` and `within_s` are as in `ssh`.

        ```python
        assert (await lab.exec("db", ["psql", "-Atc", "select 1"])).stdout.strip() == "1"
        ```
        """
        script = await self._exec_script(await self._vm_row(vm), command)
        result = await run_in_program(self.name, vm, script, within_s)
        if check and result.exit_code:
            raise CommandFailed(result)
        return result

    async def _exec_script(self, vm: Mapping[str, Any], command: str | Sequence[str]) -> str:
        require_program(vm)
        await self._refuse_in_containers("commands in a program")
        return exec_script(command)

    async def _refuse_in_containers(self, feature: str) -> None:
        is_in_containers = self._is_compose
        if self._is_connected:
            with contextlib.suppress(Refused):  # the lab is not on this machine
                is_in_containers = bool((await in_thread(self._find_site)).container)
        if is_in_containers:
            self._require_local(feature)

    async def output(self, vm: str, *, last_lines: int | None = None) -> str:
        """Return what the program of a VM's container image has printed, in all of its boots.

        The VM may be off. Beyond 16 MiB, it raises `Refused` unless you pass `last_lines`. After
        `reset_between_tests`, the output begins with the test.

        ```python
        assert "PANIC" not in await lab.output("db")
        ```
        """
        row = await self._vm_row(vm)
        return await in_thread(lambda: read_output(self._find_site(), row, last_lines))

    async def wait_for_port(
        self,
        vm: str,
        port: int | str,
        *,
        command: str | Sequence[str] | None = None,
        within_s: float = 300.0,
    ) -> tuple[str, int]:
        """Wait until a Linux VM listens on a port now. Return the host and port for a client.

        Both stay the same after a migration and a failover. `command` is then repeated, as by
        `exec`, until it succeeds. Raises `Failed` if the VM fails or its program exits first, and
        `NotSeen` after `within_s`.

        ```python
        host, port = await lab.wait_for_port("web01", 6379)
        ```
        """
        row = await self._vm_row(vm)
        key = find_port(read(Vm, row), port)
        run_command = None
        if command is not None:
            script = await self._exec_script(row, command)
            run_command = partial(run_in_program, self.name, vm, script, within_s)
        last_lines = partial(self.output, vm, last_lines=10)
        probe = PortProbe(self._find_site, row["address"], key)
        waiting = PortWait(
            self._api,
            row,
            key,
            probe=probe.ask,
            run_command=run_command,
            read_last_lines=last_lines,
        )
        try:
            await waiting.wait(within_s)
        finally:
            probe.end()
        return await in_thread(lambda: self._reach(vm, row["ports"][key]))

    def _reach(self, vm: str, endpoint: str) -> tuple[str, int]:
        return self._forwards.reach(self._find_site(), vm, endpoint)

    async def redirect_clients(self) -> None:
        """Let this process reach the Linux VMs by the names and addresses that their guests use.

        That is for clients which learn them from a server. It replaces functions of the module
        `socket` until the lab ends, so it does not affect clients in C, or other processes.

        ```python
        await lab.redirect_clients()
        ```
        """
        if self._redirects is None:
            await in_thread(self._find_site)  # it must be a lab of this machine
            self._redirects = redirects.Redirects(self._read_vms_now, self._reach)
            redirects.begin(self._redirects)
        self._redirects.learn(await self._api.get("/vms"))

    def _read_vms_now(self) -> list[Any] | None:
        """Return the API's rows, or None if it does not answer. Blocks, also in an event loop."""
        reading = Api(self.apis, timeout_s=LOOKUP_TIMEOUT_S).get("/vms")
        with ThreadPoolExecutor(1) as thread, contextlib.suppress(LabError):
            return list(thread.submit(asyncio.run, reading).result())
        return None

    def endpoint(self, node: str) -> WinrmEndpoint:
        """Return a node's WinRM endpoint. It keeps its port and password when the node restarts."""
        if not self.endpoints:
            raise Refused("the lab has no WinRM endpoints: pass winrm=True to Lab or to the marker")
        for name, endpoint in self.endpoints.items():
            if name.casefold() == node.casefold():
                return endpoint
        known = ", ".join(self.endpoints)
        raise Refused(f"the lab has no node {node!r}: it has {known}", "unknown-node")

    def inventory(
        self, connection: str = "winrm", *, groups: Iterable[str] = (), https: bool = False
    ) -> Path:
        """Write an Ansible inventory, and return its path. It is deleted with the lab.

        `connection` is `winrm` or `psrp`. Each of `groups` gets all nodes.

        ```python
        subprocess.run(["ansible-playbook", "-i", lab.inventory(), "site.yml"], check=True)
        ```
        """
        if self._is_compose:
            self._require_local("inventories")
        options = [word for group in groups for word in ("--group", group)]
        options += _options({"https": https})
        data = self._command.ask(
            "inventory", "--name", self.name, "--connection", connection, *options
        )
        descriptor, path = tempfile.mkstemp(".json", "inventory-", self.logs.parent)
        with os.fdopen(descriptor, "w", encoding="utf-8") as file:
            json.dump(data, file)
        return Path(path)

    async def fault(
        self, kind: FaultName | FaultCommand, target: str = "", **options: Unpack[FaultOptions]
    ) -> Fault:
        """Inject a fault now, like `hvlab fault`, and return its handle once it has taken effect.

        It lasts until it is healed, or for the time `for_`.

        ```python
        await lab.fault("kill", "node1")
        cut = await lab.fault("cut", "node2", network="migration")
        await cut.heal()
        ```
        """
        is_command = kind in get_args(FaultCommand)
        if kind in HELD_FAULTS or (not is_command and options.keys() & {"at", "for", "for_"}):
            return await self._hold(kind, target, options)
        has_subcommand = is_command or kind in UNDO_COMMANDS
        words = [kind] if has_subcommand else ["add", kind]
        with _python_terms():
            reply = await self.run("fault", *words, *filter(None, [target]), *_options(options))
        fault = Fault(kind, target, reply.get("id", 0), self._heal_listed)
        if fault.id:
            self._injected.append(fault)
        if reply.get("awaits_hit"):
            self._faults.awaiting_hit.add(fault.id)
        return self._unawaited.watch(fault)

    async def faults(self) -> list[Fault]:
        """Return the lab's active and armed faults, whoever injected them.

        ```python
        assert await lab.faults() == []
        ```
        """
        rows = (await self.run("fault", "list"))["faults"]
        own = {fault.id: fault for fault in (*self._injected, *self._faults.active)}
        return [
            own.get(row["id"])
            or self._unawaited.watch(
                Fault(row["fault"], row["target"], row["id"], self._heal_listed)
            )
            for row in rows
        ]

    async def arm(
        self,
        kind: FaultName,
        target: str = "",
        *,
        at: str | None = None,
        nth: int = 1,
        line: int | None = None,
        after: bool = False,
        **options: Unpack[FaultOptions],
    ) -> ArmedFault:
        """Inject a fault exactly at the `nth` call of a cmdlet, or at a migration step.

        `target` is a name, or a role such as `source` or `target`. `line` counts only the calls
        from that line, and `after` fires when the call returns. If the fault has not fired when the
        test or the lab ends, `Inconclusive` is raised. `options` are those of `hvlab fault arm`.
        Without `at`, the fault applies at once.

        ```python
        await lab.arm("kill", "target", at="copy", nth=2)
        await lab.arm("reply-lost", at="New-VM")
        await lab.arm("migration-fails", "sql01")
        ```
        """
        trigger = {"at": at, "nth": nth, "line": line, "after": after}
        return await self._hold(kind, target, {**trigger, **options})

    async def heal(self, kind: FaultName, target: str = "") -> None:
        """End the faults of this kind on this target, and no others.

        ```python
        await lab.heal("witness-down")
        ```
        """
        own = [
            fault
            for fault in (*self._injected, *self._faults.active)
            if (fault.kind, fault.target) == (kind, target) and not fault._is_released
        ]
        for fault in own:
            await fault.heal()
        if own:
            return
        is_san = (kind, target) == ("cut", "san")
        kinds = CUTS if kind in ("cut", "isolate") else (kind,)
        listed = [
            row["id"]
            for row in (await self.run("fault", "list"))["faults"]
            if (row["fault"] in kinds and row["target"].casefold() == target.casefold())
            or (is_san and row["fault"] == "cut-san")
        ]
        if not listed and UNDO_COMMANDS.get(kind) in ("restart", "unpause"):
            await self.fault(UNDO_COMMANDS[kind], target)
            return
        is_node = target.casefold() in map(str.casefold, self.nodes)
        if not listed and not is_san and not (kind in UNDO_COMMANDS and is_node):
            name = f"{kind} {target}".strip()
            raise Refused(f"there is no fault {name!r} to heal: see await lab.faults()")
        for fault_id in listed:
            await self._heal_listed(fault_id)

    async def heal_all(self) -> None:
        """End every fault of the lab, whoever injected it, and start every node that is off.

        Returns once the cluster has settled. Raises `Inconclusive` if it does not.

        ```python
        await lab.heal_all()
        ```
        """
        await self.run("fault", "heal", "--all")
        self._injected.clear()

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

    async def _heal_listed(self, fault_id: int) -> None:
        await self.run("fault", "heal", id=fault_id)

    async def _hold(self, kind: str, target: str, options: Mapping[str, object]) -> ArmedFault:
        site = await in_thread(self._find_site)
        words = [*site.selector, *_options(options)]
        fault = ArmedFault(kind, target, words, site.env, site.module("lab"), self._heal_listed)
        with _python_terms():
            return await self._faults.add(self._unawaited.watch(fault))

    def _require_local(self, feature: str) -> None:
        if not self._has_folder:
            raise Refused(
                f"{feature} need a lab of processes on this machine: use Lab(...), without "
                'connect() and fabric="compose"'
            )

    async def create_vm(
        self,
        name: str,
        memory: str | None = None,
        *,
        node: str | None = None,
        workload: str | None = None,
        guest: str | None = None,
        within_s: float = WITHIN_S,
        **more: Unpack[VmOptions],
    ) -> Vm:
        """Create a VM and return it once it is online. Raises `Failed` if it fails to start.

        By default it has 16 MiB and a synthetic guest that writes 1 MB/s. With `guest="linux"` or a
        `container_image` it has 256 MiB, and is online before Linux has booted; `ssh` and
        `wait_for_port` wait for that. `more` holds a VM's keys in a topology, options of
        `hvlab vm create`, or fields of `POST /vms`. With `start=False` or `no_wait=True`, it does
        not wait.

        ```python
        vm = await lab.create_vm("sql01", "64MiB", workload="hotspot:rate=50MB/s,set=16MiB")
        await lab.create_vm("web01", guest="linux", disk="64MiB")
        ```
        """
        new = translate(more)
        if files := new.fields.get("files"):
            new.fields["files"] = await in_thread(lambda: pack_files(files))
        if image := new.fields.get("container_image"):
            guest = guest or "linux"
            site = await in_thread(self._find_site)
            with announce_if_slow(f"converting {image} to a disk, once for this image"):
                new.fields["container_image"] = await in_thread(lambda: convert_image(image, site))
        if guest != "linux":
            memory, workload = memory or "16MiB", workload or "uniform:rate=1MB/s"
        elif not more.get("kernel") and more.get("boot") != "disk":
            with announce_if_slow("preparing the Linux guest's image, which is built once"):
                await self._pool.ask("image", "build")
        body: dict[str, Any] = {
            "name": name,
            "memory": memory or "256MiB",
            "node": node,
            "workload": workload,
        }
        body |= {"guest": guest, **new.fields}
        if new.is_completed_later:
            body["start"] = False
        row = await self._api.post("/vms", {key: x for key, x in body.items() if x is not None})
        if self._redirects is not None:  # it may have the name or the address of a deleted VM
            self._redirects.learn(await self._api.get("/vms"))
        if new.is_completed_later:
            await self._complete_vm(name, row["node"], new)
        waits = new.starts and new.waits
        vm = await (self._until_online(name, within_s) if waits else self.vm(name))
        for checkpoint in new.checkpoints:
            await self._pool.ask("checkpoint", "create", name, checkpoint, *self._selector)
        return vm

    async def _complete_vm(self, name: str, node: str, new: NewVm) -> None:
        """Give a VM that was created off its further disks and its role, as a topology does."""
        quoted = quote(name, safe="")
        role = dict(new.role)
        has_role = new.fields.get("ha", True) and not new.fields.get("local")
        for disk in new.later_disks:
            body = dict(disk)
            if body.pop("local", False) and has_role:
                role["resource"] = {**role.get("resource", {}), "PossibleOwners": [node]}
            await self._api.post(f"/vms/{quoted}/disks", body)
        for key, prefix in RESOURCE_PREFIXES.items():
            if key in role:
                resource = quote(f"{prefix} {name}", safe="")
                await self._api.patch(f"/resources/{resource}", {"settings": dict(role[key])})
        group = dict(role.get("group", {}))
        persistent_state = group.pop("PersistentState", None)
        if group:
            await self._api.patch(f"/groups/{quoted}", {"settings": group})
        if new.starts:
            await self._api.post(f"/vms/{quoted}/start", {})
        if persistent_state is not None:  # last, because a start sets it
            settings = {"PersistentState": persistent_state}
            await self._api.patch(f"/groups/{quoted}", {"settings": settings})

    async def _until_online(self, name: str, within_s: float) -> Vm:
        seen = await self.expect(
            lambda cluster: cluster.vms[name].state in ("Online", "Failed"), within_s
        )
        vm = seen.vms[name]
        if vm.state == "Failed":
            raise Failed(f"VM {name} did not start: {vm.reason}")
        return vm

    async def vm(self, name: str) -> Vm:
        """Return the VM's current state.

        ```python
        assert (await lab.vm("sql01")).node == "node2"
        ```
        """
        return read(Vm, await self._vm_row(name))

    async def _vm_row(self, name: str) -> Mapping[str, Any]:
        row: Mapping[str, Any] = await self._api.get(f"/vms/{quote(name, safe='')}")
        return row

    async def migrate(
        self,
        vm: str,
        to: str | None = None,
        *,
        within_s: float = 120.0,
        **how: Unpack[MigrateOptions],
    ) -> Migration:
        """Live-migrate a VM and return the result, also if it failed before its commit.

        Raises `Refused` if it cannot start, `Failed` if the guest is lost after the commit, and
        `Inconclusive` if it is still running after `within_s`. `how` holds further fields of
        `POST /vms/{vm}/migrate`; see docs/reference/api.md.

        ```python
        moved = await lab.migrate("sql01", to="node2", verify="full")
        assert moved.outcome == "completed"
        ```
        """
        body = dict(how) if to is None else {"to": to, **how}
        started = await self._api.post(f"/vms/{quote(vm, safe='')}/migrate", body)
        return await self._result_of(started["attempt"], vm, within_s)

    async def cancel_migration(self, vm: str, *, within_s: float = 120.0) -> Migration:
        """Cancel the VM's running or queued migration, whoever started it, and return its result.

        Raises `Refused` if the VM is not migrating, or if the migration has committed.

        ```python
        assert (await lab.cancel_migration("sql01")).outcome == "cancelled"
        ```
        """
        vm = (await self.vm(vm)).name
        migration = (await self.state()).migrations.get(vm)
        if migration is None:
            raise Refused(f"{vm} is not migrating: see hvlab migrations", "not-migrating")
        await self._api.post(f"/attempts/{migration.attempt}/cancel", {})
        return await self._result_of(migration.attempt, vm, within_s)

    async def _result_of(self, number: int, vm: str, within_s: float) -> Migration:
        deadline = asyncio.get_running_loop().time() + within_s
        while True:
            with contextlib.suppress(Unreachable):  # the test may have killed the coordinator
                record = await self._api.get(f"/attempts/{number}")
                if record["outcome"] is not None and record["ended_at"] is not None:
                    if cause := record.get("memory_lost"):
                        raise Failed(f"{vm} lost its memory: {cause}", "memory-lost")
                    return read(Migration, record)
            if asyncio.get_running_loop().time() >= deadline:
                raise Inconclusive(
                    f"migration {number} of {vm} is still running after {within_s:g} s"
                )
            await asyncio.sleep(LOOK_EVERY_S)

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
        test and shows the last state.

        ```python
        await lab.expect(lambda cluster: cluster.nodes["node1"].state == "Down", within_s=10)
        ```
        """
        deadline = asyncio.get_running_loop().time() + within_s
        seen: ClusterState | Unreachable
        while True:
            try:
                seen = await self.state()
            except Unreachable as exc:
                seen = exc
            else:
                if await _evaluate(holds, seen):
                    return seen
            if asyncio.get_running_loop().time() >= deadline:
                raise NotSeen(f"condition not met within {within_s:g} s; last state: {seen}")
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
            if not await _evaluate(holds, seen):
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
        observer = (await in_thread(self._find_site)).observer()
        clients = Clients()
        try:
            with _python_terms():
                await in_thread(lambda: observer.ask("clients", vm, str(connections)))
            yield clients
            result = await in_thread(lambda: observer.ask("stop"))
            clients._result = result
            self._client_results.append(result)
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
        account = await in_thread(lambda: read_account(self._checker, self._client_results))
        return account.select(vm, longer_than_s)

    async def events(self, *, after: int = 0, **filters: str | int) -> list[Event]:
        """Return the events after index `after`, oldest first.

        `filters` are the parameters of `GET /log`; see docs/reference/api.md. After
        `reset_between_tests`, the events begin with the test.

        ```python
        assert [event.node for event in await lab.events(id=1135)] == ["node1"]
        ```
        """
        events: list[Event] = []
        after = max(after, self._beginning.event_index)
        while rows := await self._api.get("/log", after=after, **filters):  # a page at a time
            events += [read(Event, row) for row in rows]
            if "limit" in filters:
                break
            after = events[-1].index
        return events

    async def calls(self, cmdlet: str | None = None) -> list[Call]:
        """Return the calls of all scripts on this lab, also over WinRM, oldest first.

        ```python
        assert not await lab.calls("Restart-Computer")
        ```
        """
        self._require_local("call logs")
        calls = await asyncio.to_thread(read_calls, self.logs.parent)
        calls = [call for call in calls if call.at >= self._beginning.at]
        return [call for call in calls if cmdlet is None or call.cmdlet.lower() == cmdlet.lower()]


async def _evaluate(holds: Callable[[ClusterState], object], state: ClusterState) -> bool:
    result = holds(state)
    while inspect.isawaitable(result):
        result = await result
    if inspect.isgenerator(result):
        raise TypeError("the condition is a generator, which is always true: use all() or any()")
    return bool(result)


@contextlib.contextmanager
def _python_terms() -> Iterator[None]:
    try:
        yield
    except LabError as error:
        raise in_python_terms(error) from None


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


def _word(argument: object) -> str:
    if isinstance(argument, str | os.PathLike):
        return os.fsdecode(argument)
    if isinstance(argument, int | float):
        return str(argument)
    raise TypeError(f"invalid argument {argument!r}: expected a string, a number or a path")


def _options(given: Mapping[str, object]) -> list[str]:
    """Convert keyword options to command-line flags, omitting those that are False or None."""
    words: list[str] = []
    for name, value in given.items():
        if value is not None and value is not False:
            words.append(f"--{name.removesuffix('_').replace('_', '-')}")
            words += [] if value is True else [str(value)]
    return words
