"""The methods of `Lab` that inject and heal faults."""

from collections.abc import Mapping
from typing import Unpack, get_args

from hvlab._shared import in_thread
from hvlab.errors import Refused, is_expected
from hvlab.faults import (
    HELD_FAULTS,
    UNDO_COMMANDS,
    ArmedFault,
    Fault,
    FaultCommand,
    FaultName,
    FaultOptions,
    check_arguments,
)
from hvlab.lab._base import LabBase
from hvlab.lab._connection import as_flags

__tracebackhide__ = is_expected

CUTS = ("cut", "isolate", "drop-outbound", "drop-inbound")


class LabFaults(LabBase):
    async def fault(
        self, kind: FaultName | FaultCommand, target: str = "", **options: Unpack[FaultOptions]
    ) -> Fault:
        """Inject a fault now, like `hvlab fault`, and return its handle once it has taken effect.

        It lasts until it is healed, or for the time `for_`. docs/reference/fault-catalogue.md has
        each fault's target and options. `kind` can also be another subcommand, such as `restart`.

        ```python
        await lab.fault("kill", "node1")
        cut = await lab.fault("cut", "node2", network="migration")
        await cut.heal()
        ```
        """
        check_arguments(target, options)
        is_command = kind in get_args(FaultCommand)
        if kind in HELD_FAULTS or (not is_command and options.keys() & {"at", "for", "for_"}):
            return await self._hold(kind, target, options)
        has_subcommand = is_command or kind in UNDO_COMMANDS
        words = [kind] if has_subcommand else ["add", kind]
        reply = await self.run("fault", *words, *filter(None, [target]), *as_flags(options))
        fault = Fault(kind, target, reply.get("id", 0), self._heal_listed)
        if fault.id:
            self._lifetime.injected.append(fault)
        if reply.get("awaits_hit"):
            self._lifetime.faults.awaiting_hit.add(fault.id)
        return self._lifetime.calls.watch(fault)

    async def faults(self) -> list[Fault]:
        """Return the lab's active and armed faults, whoever injected them.

        ```python
        assert await lab.faults() == []
        ```
        """
        rows = (await self.run("fault", "list"))["faults"]
        own = {
            fault.id: fault for fault in (*self._lifetime.injected, *self._lifetime.faults.active)
        }
        return [
            own.get(row["id"])
            or self._lifetime.calls.watch(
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
        check_arguments(target, options)
        trigger = {"at": at, "nth": nth, "line": line, "after": after}
        return await self._hold(kind, target, {**trigger, **options})

    async def heal(self, kind: FaultName, target: str = "") -> None:
        """End the faults of this kind on this target, and no others.

        ```python
        await lab.heal("witness-down")
        ```
        """
        check_arguments(target)
        own = [
            fault
            for fault in (*self._lifetime.injected, *self._lifetime.faults.active)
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
        self._lifetime.injected.clear()

    async def _heal_listed(self, fault_id: int) -> None:
        await self.run("fault", "heal", id=fault_id)

    async def _hold(self, kind: str, target: str, options: Mapping[str, object]) -> ArmedFault:
        site = await in_thread(self._connection.find_site)
        words = [*site.selector, *as_flags(options)]
        fault = ArmedFault(kind, target, words, site.env, site.module("lab"), self._heal_listed)
        return await self._lifetime.faults.add(self._lifetime.calls.watch(fault))
