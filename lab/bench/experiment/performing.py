"""Perform a case's action on its prepared VMs, and time it."""

import asyncio
import contextlib
import random
import re
from collections.abc import Awaitable, Callable, Sequence
from dataclasses import dataclass, field
from functools import partial

from cli.errors import CliError
from cli.paths import path
from lab.bench.experiment import actions, failover_bounds
from lab.bench.experiment.arranging import move_volume, next_owner, read_inventory
from lab.bench.experiment.case import Case
from lab.bench.experiment.placement import Inventory, timing_of
from lab.bench.experiment.runs import Run
from lab.bench.experiment.testbed import POLL_INTERVAL_S as SLOW_POLL_INTERVAL_S
from lab.bench.experiment.testbed import Place, Testbed
from lab.bench.experiment.undoing import afterwards
from lab.bench.experiment.watching import watching
from lab.common.errors import LabError
from lab.common.polling import until
from lab.deploy.cluster import POLL_INTERVAL_S, Cluster, Data
from lab.faults.armed import ArmedFault
from lab.faults.live import LIVE_FAULTS, TargetKind
from lab.faults.operations import OperationFault
from lab.faults.options import parse_options, parse_trigger
from lab.process.clock import steady_time
from lab.process.home import LabRecord, read_record
from protocol.api.attempts import Attempt
from protocol.api.vms import Vm
from protocol.event_ids import EventId
from protocol.io.clock import boottime
from protocol.names import QuorumMode
from protocol.timestamps import steady_at

DURATION_S = 5.0
REJOIN_TIMEOUT_S = 120.0


def create_faults(lab: LabRecord, case: Case, place: Place, vms: Sequence[str]) -> list[ArmedFault]:
    """Return the action's fault, or one for each VM if it is a fault of VMs."""
    action = case.settings.action
    if not action.fault:
        return []
    nodes = {actions.SOURCE: place.source, actions.TARGET: place.target}

    def with_nodes(text: str) -> str:
        return re.sub("[^ ,|]+", lambda word: nodes.get(word[0], word[0]), text)

    options = dict(action.options)
    options |= {key: with_nodes(str(options[key])) for key in ("peer", "node") if key in options}
    row = LIVE_FAULTS[action.fault]
    hits_vms = row.target_kind is TargetKind.VM or issubclass(row.kind, OperationFault)
    return [
        ArmedFault(
            lab,
            action.fault,
            target,
            trigger=parse_trigger(options),
            parameters=parse_options(options),
            options=options,
        )
        for target in (vms if hits_vms else [with_nodes(action.target)])
    ]


async def perform(testbed: Testbed, case: Case) -> tuple[Run, list[Attempt]]:
    """Return the action's results, and the live migrations that it completed."""
    cluster = await testbed.start()
    inventory = await read_inventory(cluster.api)
    action = case.settings.action
    if action.fault:
        timing = timing_of(inventory.properties)
        # No lease of an earlier setting may outlast those of this one.
        await asyncio.sleep(testbed.old_leases_end_s - timing.grant_s + timing.delay_s - boottime())
        await asyncio.sleep(random.uniform(0, timing.delay_s))  # any time between two heartbeats
    (last_event,) = await cluster.api.get("/log", limit=1)
    run = _ActionRun(testbed, cluster, case, inventory, after_event=last_event["index"])
    faults = contextlib.AsyncExitStack()
    heal = partial(run.heal, faults)
    async with afterwards(heal, "run hvlab fault heal --all"), watching(testbed, case) as watch:
        began_at = steady_time()
        total_s = await (run.inject(faults) if action.fault else run.operate())
    results = {"total_s": total_s, **watch.results, **await run.outcome()}
    removals = await run.events(EventId.NODE_REMOVED) if action.fails_source else []
    if removals and not case.settings.duration:
        removed_at = removals[0]["at"]
        results["detection_s"] = removed_at - began_at
        ends = [
            each.until_s
            for each in watch.account
            if each.kind != "disk-stall" and each.at_s <= removed_at <= each.until_s
        ]
        if ends and "unobserved" not in results:
            results["recovery_s"] = max(ends) - removed_at
        results |= outage_bounds(case, inventory, testbed.place.source)
    commits = await run.events(EventId.MIGRATION_COMMITTED)
    return results, [await cluster.wait_ended(event["attempt"]) for event in commits]


def count_restarts(events: Sequence[Data], vms: Sequence[str]) -> int:
    """Count the losses of memory in the log, which also covers guests that cannot be watched."""
    return sum(bool(event.get("memory")) for event in events if event["vm"] in vms)


def outage_bounds(case: Case, inventory: Inventory, node: str) -> Run:
    """Return the shortest and the longest outage that the protocol allows after a node's death."""
    is_resilient = inventory.properties.get("ResiliencyDefaultPeriod")
    # After other faults, the guests run on until their lease ends.
    if case.settings.action.stops_guests != "at-once" or is_resilient:
        return {}
    timing = timing_of(inventory.properties)
    victim = failover_bounds.Victim
    failure = failover_bounds.Case(
        mode=QuorumMode(inventory.quorum["mode"]),
        nodes=len(inventory.nodes),
        dies=victim.HOLDER if inventory.witness_holder == node else victim.OTHER,
    )
    return {
        "bound_min_s": timing.grant_s - timing.delay_s,  # the next heartbeat was about to be sent
        "bound_max_s": failover_bounds.running_bound_s(failure, timing, case.settings.vms),
    }


@dataclass
class _ActionRun:
    testbed: Testbed
    cluster: Cluster
    case: Case
    inventory: Inventory
    after_event: int
    failures: list[tuple[str, str]] = field(default_factory=list)
    """The outcome and the reason for each VM whose operation did not complete under the fault."""

    async def outcome(self) -> Run:
        """Return how the operation ended, and how often a guest lost its memory."""
        events = await self.cluster.events(self.after_event)
        row: Run = {"restarts": count_restarts(events, self.testbed.vms)}
        if self.failures:
            outcome, reason = self.failures[0]
            if len(self.failures) < len(self.testbed.vms):
                outcome = f"partly-{outcome}"
            row |= {"operation_outcome": outcome, "reason": reason}
        elif self.case.settings.action.operation != actions.NONE:
            row["operation_outcome"] = "completed"
        return row

    async def events(self, event_id: EventId) -> list[Data]:
        """Return the run's events that concern its VMs or their source, in steady time."""
        events = await self.cluster.events(self.after_event)
        return [
            event
            for event in await self.cluster.in_own_time(events)
            if event["id"] == event_id
            if event["vm"] in self.testbed.vms
            or (not event["vm"] and event["node"] == self.testbed.place.source)
        ]

    async def operate(self) -> float:
        """Do the action's operation, and return its time."""
        settings = self.case.settings
        began_s = boottime()
        match settings.action.operation:
            case actions.LIVE_MIGRATION:
                return await self._migrate_live()
            case actions.DRAIN:
                return await self._drain()
            case actions.QUICK_MIGRATION:
                await self._migrate_quickly()
            case actions.STORAGE_MOVE:
                await self._move_storage()
            case actions.VOLUME_MOVE:
                owner = await next_owner(self.testbed)
                began_s = boottime()
                await move_volume(self.cluster.api, self.testbed.place.volumes[0], owner)
            case _:
                await asyncio.sleep(settings.duration or DURATION_S)
        return boottime() - began_s

    async def inject(self, held: contextlib.AsyncExitStack) -> float:
        """Apply the action's fault, and return the time until all VMs run after it."""
        settings = self.case.settings
        action = settings.action
        place = self.testbed.place
        faults = create_faults(self.cluster.lab, self.case, place, self.testbed.vms)
        began_s = boottime()
        for fault in faults:
            await held.enter_async_context(fault.held())
        awaits_restart = action.fault == "kill-guest" and action.operation == actions.NONE
        awaits_failover = action.fails_source and not settings.duration
        if awaits_restart or awaits_failover:
            epochs = {vm["name"]: vm["epoch"] for vm in self.inventory.vms}
            await self._wait_for_vms(
                "start again", lambda vm: _runs(vm) and vm["epoch"] > epochs[vm["name"]]
            )
        elif action.operation != actions.NONE:
            await self._operate_under(faults)
        else:
            await self.operate()
        for fault in faults:
            await fault.verify()
        if not awaits_failover:  # otherwise the node's start would slow the guests' recovery
            async with afterwards(partial(self.heal, held), "run hvlab fault heal --all"):
                pass
            await self._wait_for_vms("run again", _runs)
        return boottime() - began_s

    async def _operate_under(self, faults: Sequence[ArmedFault]) -> None:
        """Heal in the meantime, because the operation may not end while the fault lasts."""

        async def heal_later(fault: ArmedFault, duration_s: float) -> None:
            await fault.fired.wait()
            await asyncio.sleep(duration_s)
            await asyncio.shield(fault.heal_early())

        settings = self.case.settings
        healers = [
            asyncio.create_task(heal_later(fault, settings.duration or DURATION_S))
            for fault in faults
            if fault.trigger or settings.duration
        ]
        try:
            await self.operate()
        finally:
            for healer in healers:
                healer.cancel()

    async def heal(self, held: contextlib.AsyncExitStack) -> None:
        """End the faults, and wait for the nodes that they took away."""
        if not self.case.settings.action.fault:
            return
        await held.aclose()
        lab = self.cluster.lab
        self.cluster.lab = read_record(lab.state_dir) or lab  # a restart changes the pids
        wanted = {node["name"] for node in self.inventory.nodes if node["state"] == "Up"}

        async def are_up() -> bool:
            nodes = [node for node in await self.cluster.api.nodes() if node["name"] in wanted]
            return all(node["state"] == "Up" and node["connected"] for node in nodes)

        await self._wait("The nodes did not rejoin", are_up, within_s=REJOIN_TIMEOUT_S)

    async def _migrate_live(self) -> float:
        case = self.case
        body = {"to": self.testbed.place.target, "policy": case.policy, "verify": case.verify}
        body |= {**case.options, "priority": "medium"}  # which queues it
        api = self.cluster.api
        asked = [await api.post(path("vms", vm, "migrate"), body) for vm in self.testbed.vms]
        records = [await self._wait_for_attempt(answer["attempt"]) for answer in asked]
        for record in records:
            self._note_outcome("migration", record["outcome"], record["reason"])
        ended_at = max(steady_at(record, "ended_at") for record in records)
        return ended_at - steady_at(records[0], "asked_at")

    async def _wait_for_attempt(self, number: int) -> Attempt:
        async def has_ended() -> bool:
            return (await self.cluster.attempt(number))["ended_at"] is not None

        await self._wait("The migration did not finish", has_ended)
        return await self.cluster.attempt(number)

    async def _drain(self) -> float:
        place = self.testbed.place
        api = self.cluster.api
        await api.post(path("nodes", place.source, "pause"), {"drain": True, "to": place.target})

        async def has_ended() -> bool:
            node = await api.get(path("nodes", place.source))
            if node["drain_status"] == "Failed":
                raise LabError(f"The drain failed: {node['drain_reason']}")
            is_complete = node["drain_status"] == "Completed"
            return is_complete and bool(await self.events(EventId.DRAIN_COMPLETED))

        await self._wait("The drain did not finish", has_ended)
        began, *_ = await self.events(EventId.NODE_PAUSED)
        ended, *_ = await self.events(EventId.DRAIN_COMPLETED)
        return float(ended["at"] - began["at"])

    async def _migrate_quickly(self) -> None:
        target = self.testbed.place.target
        for name in self.testbed.vms:
            body = {"to": target, "type": "Quick"}
            await self.cluster.api.post(path("groups", name, "move"), body)
        await self._wait_for_vms(f"run on {target}", lambda vm: _runs(vm) and vm["node"] == target)

    async def _move_storage(self) -> None:
        body = {"to": self.testbed.place.volumes[1]}
        for name in self.testbed.vms:
            await self.cluster.api.post(path("vms", name, "move-storage"), body)

        def has_moved(vm: Vm) -> bool:
            move = vm["storage_move"]
            if move is None or move["state"] != "Closed":
                return False
            self._note_outcome("storage move", move["outcome"], move["reason"])
            return True

        await self._wait_for_vms("move its files", has_moved)

    def _note_outcome(self, what: str, outcome: str | None, reason: str) -> None:
        if outcome == "completed":
            return
        sentence = f"The {what} ended as {outcome}: {reason.removesuffix('.')}."
        if not self.case.settings.action.fault:
            raise LabError(sentence)
        self.failures.append((str(outcome), sentence))

    async def _wait_for_vms(self, what: str, holds: Callable[[Vm], bool]) -> None:
        async def probe(name: str) -> bool:
            return holds(await self.cluster.vm(name))

        for name in self.testbed.vms:
            failure = f"{name} did not {what}"
            await self._wait(failure, partial(probe, name), every_s=POLL_INTERVAL_S)

    async def _wait(
        self,
        failure: str,
        holds: Callable[[], Awaitable[bool]],
        *,
        within_s: float = 0.0,
        every_s: float = SLOW_POLL_INTERVAL_S,
    ) -> None:
        async def probe() -> bool | None:
            try:
                return await holds() or None
            except CliError:
                if self.case.settings.action.fault:  # which may have hit the coordinator
                    return None
                raise

        await until(failure, probe, within_s or self.testbed.timeout_s, every_s)


def _runs(vm: Vm) -> bool:
    return vm["state"] == "Online" and vm["power_state"] == "Running"
