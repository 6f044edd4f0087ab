"""The methods of `Lab` that create and migrate VMs."""

import asyncio
import contextlib
from typing import Any, Unpack
from urllib.parse import quote

from hvlab._plugin.progress import Wait, announce_if_slow
from hvlab._set_up.inputs import note_given
from hvlab._shared import convert_image, in_thread, pack_files, require_units
from hvlab.errors import Failed, Inconclusive, Refused, Unreachable, is_expected
from hvlab.lab._new_vm import RESOURCE_PREFIXES, NewVm, translate
from hvlab.lab._observation import LOOK_EVERY_S, WITHIN_S, LabObservation
from hvlab.options import MigrateOptions, VmOptions
from hvlab.state import Migration, Vm, read

__tracebackhide__ = is_expected

FILE_OPTIONS = ("container_image", "files", "disk_image", "kernel", "initrd", "iso")


class LabVms(LabObservation):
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
        note_given({"workload": workload, **{key: new.fields.get(key) for key in FILE_OPTIONS}})
        if files := new.fields.get("files"):
            new.fields["files"] = await in_thread(lambda: pack_files(files))
        if image := new.fields.get("container_image"):
            guest = guest or "linux"
            with announce_if_slow(f"converting {image} to a disk, once for this image"):
                new.fields["container_image"] = await self._convert_image(image)
        if guest != "linux":
            memory, workload = memory or "16MiB", workload or "uniform:rate=1MB/s"
        elif not more.get("kernel") and more.get("boot") != "disk":
            with announce_if_slow("preparing the Linux guest's image, which is built once"):
                await self._connection.pool.ask("image", "build")
        body: dict[str, Any] = {
            "name": name,
            "memory": memory or "256MiB",
            "node": node,
            "workload": workload,
        }
        body = require_units({**body, "guest": guest, **new.fields})
        if new.is_completed_later:
            body["start"] = False
        row = await self._api.post("/vms", {key: x for key, x in body.items() if x is not None})
        if new.is_completed_later:
            await self._complete_vm(name, row["node"], new)
        waits = new.starts and new.waits
        vm = await (self._until_online(name, within_s) if waits else self.vm(name))
        for checkpoint in new.checkpoints:
            await self._connection.pool.ask(
                "checkpoint", "create", name, checkpoint, *self._connection.selector
            )
        return vm

    async def _convert_image(self, image: str) -> str:
        site = await in_thread(self._connection.find_site)
        if site.container:
            return await in_thread(lambda: convert_image(image, site))
        # A new process would take longer to start than to find that the image is converted.
        return str((await self._connection.pool.ask("image", "convert", image))["folder"])

    async def _complete_vm(self, name: str, node: str, new: NewVm) -> None:
        """Give a VM that was created off its further disks and its role, as a topology does."""
        quoted = quote(name, safe="")
        role = dict(new.role)
        has_role = new.fields.get("ha", True) and not new.fields.get("local")
        for disk in new.later_disks:
            body = require_units(disk)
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
        `POST /vms/{vm}/migrate`; see docs/reference/api-operations.md.

        ```python
        moved = await lab.migrate("sql01", to="node2", verify="full")
        assert moved.outcome == "completed"
        ```
        """
        body = require_units(how if to is None else {"to": to, **how})
        started = await self._api.post(f"/vms/{quote(vm, safe='')}/migrate", body)
        self._lifetime.migrations.add(started["attempt"])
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
        wait = Wait(within_s)
        while True:
            with contextlib.suppress(Unreachable):  # the test may have killed the coordinator
                record = await self._api.get(f"/attempts/{number}")
                if record["outcome"] is not None and record["ended_at"] is not None:
                    self._lifetime.migrations.discard(number)
                    if cause := record.get("memory_lost"):
                        raise Failed(f"{vm} lost its memory: {cause}", "memory-lost")
                    return read(Migration, record)
            if wait.has_expired:
                raise Inconclusive(
                    f"migration {number} of {vm} is still running after {within_s:g} s"
                )
            if wait.is_report_due:
                wait.report(f"the end of migration {number} of {vm}")
            await asyncio.sleep(LOOK_EVERY_S)
