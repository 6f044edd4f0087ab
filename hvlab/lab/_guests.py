"""The methods of `Lab` that reach into a Linux guest: its commands, output and ports."""

import contextlib
import socket
from collections.abc import Mapping, Sequence
from functools import partial
from typing import Any

from hvlab._plugin.progress import REPORT_INTERVAL_S, announce_if_slow
from hvlab._shared import SERVICES, host_label, in_thread
from hvlab.errors import Refused, is_expected
from hvlab.io.guest_ports import PortProbe, find_port
from hvlab.io.program_exec import exec_script, run_in_program
from hvlab.io.program_output import read_output, require_program
from hvlab.io.ssh import run_ssh
from hvlab.lab._base import LabBase
from hvlab.lab._port_wait import PortWait
from hvlab.named_clients import NamedClient
from hvlab.remoting import CommandFailed, CommandResult
from hvlab.state import Vm, read

__tracebackhide__ = is_expected


class LabGuests(LabBase):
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
        with announce_if_slow(f"waiting for {vm} to boot and run {command!r}", REPORT_INTERVAL_S):
            result = await run_ssh(self.name, vm, command, within_s)
        if check and result.exit_code:
            raise CommandFailed(result)
        return result

    async def exec(
        self, vm: str, command: str | Sequence[str], *, check: bool = True, within_s: float = 180.0
    ) -> CommandResult:
        """Run a command of a VM's container image, once its program has started.

        It has the program's user, folder and environment. A `str` is split into words, and a
        shell's syntax is refused. `check` and `within_s` are as in `ssh`.

        ```python
        assert (await lab.exec("db", ["psql", "-Atc", "select 1"])).stdout.strip() == "1"
        ```
        """
        script = await self._exec_script(await self._vm_row(vm), command)
        with announce_if_slow(f"waiting for {vm} to boot and run {command!r}", REPORT_INTERVAL_S):
            result = await run_in_program(self.name, vm, script, within_s)
        if check and result.exit_code:
            raise CommandFailed(result)
        return result

    async def _exec_script(self, vm: Mapping[str, Any], command: str | Sequence[str]) -> str:
        require_program(vm)
        await self._refuse_in_containers("commands in a program")
        return exec_script(command)

    async def _refuse_in_containers(self, feature: str) -> None:
        is_in_containers = self._connection.is_compose
        if self._connection.is_external:
            with contextlib.suppress(Refused):  # the lab is not on this machine
                is_in_containers = bool((await in_thread(self._connection.find_site)).container)
        if is_in_containers:
            self._connection.require_local(feature)

    async def output(self, vm: str, *, last_lines: int | None = None) -> str:
        """Return what the program of a VM's container image has printed, in all of its boots.

        The VM may be off. Beyond 16 MiB, it raises `Refused` unless you pass `last_lines`. After
        `reset_between_tests`, the output begins with the test.

        ```python
        assert "PANIC" not in await lab.output("db")
        ```
        """
        row = await self._vm_row(vm)
        return await in_thread(lambda: read_output(self._connection.find_site(), row, last_lines))

    async def wait_for_port(
        self,
        vm: str,
        port: int | str,
        *,
        command: str | Sequence[str] | None = None,
        within_s: float = 300.0,
    ) -> tuple[str, int]:
        """Wait until a Linux VM listens on a port now. Return the host and port for a client.

        Both stay the same after a migration and a failover. The guest has then followed each heal,
        and has set its clock. `command` is then repeated, as by `exec`, until it succeeds. Raises
        `Failed` if the VM fails or its program exits first, and `NotSeen` after `within_s`.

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
        probe = PortProbe(self._connection.find_site, row["address"], key)
        waiting = PortWait(
            self._api,
            row,
            key,
            probe=probe.ask,
            is_up_to_date=partial(probe.is_up_to_date, row["name"]),
            run_command=run_command,
            read_last_lines=last_lines,
        )
        try:
            await waiting.wait(within_s)
        finally:
            probe.end()
        if self._lifetime.clients.has_this_process:
            announced = await in_thread(lambda: socket.gethostbyname(host_label(row["name"])))
            return announced, SERVICES.get(key) or int(key)
        return await in_thread(lambda: self._reach(vm, row["ports"][key]))

    def _reach(self, vm: str, endpoint: str) -> tuple[str, int]:
        return self._forwards.reach(self._connection.find_site(), vm, endpoint)

    async def add_client(self, name: str, *, image: str = "") -> NamedClient:
        """Add a machine to the network of the Linux VMs, on which any program can be their client.

        It has its own address, resolves the VMs' names, and reaches nothing outside the lab. Link
        faults take its name as they take a VM's. It ends with the test, or with the lab if a
        fixture of a wider scope has added it. In a Compose lab, its programs come from `image`.

        ```python
        app = await lab.add_client("app")
        await lab.fault("partition", "db1,app db2,db3")
        assert (await app.run("redis-cli -h db1 ping")).stdout.strip() == "PONG"
        ```
        """
        site = await in_thread(self._connection.find_site)
        apis = ",".join(self.apis)
        client = await in_thread(lambda: self._lifetime.clients.add(name, site, apis, image))
        return self._lifetime.calls.watch(client)
