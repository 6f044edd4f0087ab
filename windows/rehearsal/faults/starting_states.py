"""The cluster is not healthy when the script starts: a node, the witness or a VM is unfit."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Self

from cli.paths import path
from lab.common.polling import until
from lab.faults.power import NodePower
from lab.topology.san import witness_lun
from lab.topology.topology import Topology
from protocol.api.groups import Group
from protocol.api.nodes import Node
from protocol.api.vms import Vm
from protocol.client.calls import Call
from protocol.event_ids import EventId
from protocol.units import MIB
from windows.rehearsal.faults.case import Case, Excuses, cases_at_calls
from windows.rehearsal.faults.injector import Injector, Unfit
from windows.rehearsal.faults.restarts import was_restarted
from windows.rehearsal.faults.storage import JobFailsWhileOff
from windows.rehearsal.run import NODE_STOPS, Run, is_about
from windows.rehearsal.writes import has_effect, writes_of

WITNESS_TIMEOUT_S = 60.0
POLL_INTERVAL_S = 0.1


def _nodes_relied_on(clean: Run) -> list[str]:
    """Return the running nodes. Those that received VMs and were not worked on are first."""
    named = {node for node in clean.before.nodes for call in clean.changes if is_about(call, node)}
    targets = {event["node"] for event in clean.events_of(EventId.MIGRATION_COMMITTED)}
    running = [name for name, node in clean.before.nodes.items() if node.is_up]
    return sorted(reversed(running), key=lambda node: (node in named, node not in targets))


def _moved_vms(clean: Run) -> list[str]:
    """Return the running VMs that have left their nodes in the clean run, if only for a while."""
    migrated = {event["vm"] for event in clean.events_of(EventId.MIGRATION_STARTED)}
    moved = []
    for name, vm in clean.before.vms.items():
        after = clean.after.vms.get(name, vm)
        # The cluster gives a VM that is off another owner by itself.
        has_left = after.node != vm.node and (after.is_running or clean.asks_to_move(name))
        if vm.is_running and (name in migrated or has_left):
            moved.append(name)
    return sorted(moved)


class NodeUnusable(Case):
    advice = "Check first that the nodes which you rely on are Up, and stop if one is not."
    unfit = "the cluster has no other node that is up"

    def excuses(self, clean: Run, run: Run) -> Excuses:
        excuses = super().excuses(clean, run)
        return replace(excuses, nodes=excuses.nodes | {self.node})


class NodeDown(NodeUnusable):
    fault = "node-down"
    summary = "{case.node} is already down"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        own_node = clean.calls[0].node if clean.calls else ""
        for node in _nodes_relied_on(clean):
            if node not in (own_node, clean.script_node):
                yield cls(node=node)

    async def arm(self, injector: Injector) -> None:
        await NodePower(injector.cluster.lab, self.node).shut_down()
        await injector.settle()


class NodePaused(NodeUnusable):
    fault = "node-paused"
    summary = "{case.node} is already paused"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        for node in _nodes_relied_on(clean):
            if not clean.before.nodes[node].is_paused:
                yield cls(node=node)

    async def arm(self, injector: Injector) -> None:
        await injector.cluster.api.post(path("nodes", self.node, "pause"), {})
        await injector.settle()


class NoRoom(Case):
    """The hosts keep their free memory for themselves, so that the cluster has no further VM."""

    fault = "no-room"
    summary = "the other nodes have no memory free for the VMs of {case.node}"
    advice = "Check that the VMs have moved before you go on, and stop if one has not."
    unfit = "the script moves no running VM"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        moved = _moved_vms(clean)
        starts = clean.events_of(EventId.MIGRATION_STARTED)
        in_order = [event["vm"] for event in starts if event["vm"] in moved] + moved
        for node in dict.fromkeys(clean.before.vms[vm].node for vm in in_order):
            yield cls(node=node)

    async def arm(self, injector: Injector) -> None:
        api = injector.cluster.api
        nodes: list[Node] = await api.get("/nodes")
        vms: list[Vm] = await api.get("/vms")
        for node in nodes:
            if node["name"] != self.node:
                # `memory_free_bytes` may leave out that of stopped VMs, which WMI shows as free.
                used = sum(vm["memory_assigned_bytes"] for vm in vms if vm["node"] == node["name"])
                reserve_mb = max(0, node["memory_bytes"] - used) // MIB
                settings = path("nodes", node["name"], "settings")
                await api.patch(settings, {"memory_reserve_mb": reserve_mb})
        await injector.settle()

    def excuses(self, clean: Run, run: Run) -> Excuses:
        return replace(super().excuses(clean, run), nodes=frozenset(run.before.nodes) - {self.node})


class WitnessFailed(Case):
    fault = "witness-failed"
    summary = "the witness has already failed"
    advice = (
        "Before you take a node down, stop unless (Get-ClusterQuorum).QuorumResource is Online."
    )
    unfit = "the cluster has no witness, or the script takes no node down"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        settings = clean.before.settings
        if ("the witness", "name") not in settings or settings["the quorum", "mode"] == "DiskOnly":
            return
        if any(has_effect(call, *NODE_STOPS) for call in clean.changes) or any(
            was_restarted(clean, node) for node in clean.before.nodes
        ):
            yield cls()

    def adapt(self, topology: Topology) -> Topology:
        """One LUN cannot fail by itself, so such a witness has to be a folder from the start."""
        if witness_lun(topology) is None:
            return topology
        condition = topology.condition.model_copy(update={"witness_failed": True})
        return topology.model_copy(update={"condition": condition})

    async def arm(self, injector: Injector) -> None:
        async def is_noticed() -> bool | None:
            witness = (await injector.cluster.api.get("/quorum"))["witness"]
            return witness["state"] == "Unreachable" or None

        if witness_lun(injector.topology) is not None:
            raise Unfit("the witness is a LUN, which cannot fail alone in a copy of a lab")
        if not injector.topology.condition.witness_failed:
            await injector.arm("witness-down", "", None)
        failure = "the cluster did not notice that its witness has failed"
        await until(failure, is_noticed, WITNESS_TIMEOUT_S, POLL_INTERVAL_S)
        await injector.settle()


class VmOff(Case):
    fault = "vm-off"
    summary = "{case.vm} is off"
    advice = "Read each VM's state first, and do not wait for one that was not running."
    unfit = "the script moves or changes no running VM"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        running = sorted(name for name, vm in clean.before.vms.items() if vm.is_running)
        named = [vm for vm in running if any(is_about(call, vm) for call in clean.changes)]
        for vm in dict.fromkeys([*named, *_moved_vms(clean)]):
            yield cls(vm=vm)

    async def arm(self, injector: Injector) -> None:
        await injector.cluster.api.post(path("vms", self.vm, "stop"))
        await injector.settle()

    def follow_ups(self, clean: Run, run: Run) -> Iterator[Case]:
        """Many scripts skip a VM that is off, and then have no job that could fail."""
        done = {(call.cmdlet, call.line) for call in run.changes if is_about(call, self.vm)}
        for call, case in cases_at_calls(clean, [JobFailsWhileOff]):
            if case.vm == self.vm and (call.cmdlet, call.line) in done:
                yield case


class NoShutdown(Case):
    """Its integration service does not answer, so Stop-VM fails unless it may turn the VM off."""

    fault = "no-shutdown"
    summary = "the guest of {case.vm} does not shut down"
    advice = "Check that each VM is Off, and save or turn off one that has not shut down."
    unfit = "the script shuts down no guest"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        calls = [
            call
            for call in clean.changes
            if any(write.action == "shut-down" for write in writes_of(call))
        ]
        for vm in clean.before.vms:
            if any(is_about(call, vm) for call in calls):
                yield cls(vm=vm)

    async def arm(self, injector: Injector) -> None:
        await injector.cluster.api.patch(path("vms", self.vm), {"shutdown_service": False})
        await injector.settle()

    def is_cause_of(self, call: Call) -> bool:
        asked = any(write.action == "shut-down" for write in writes_of(call))
        return asked and is_about(call, self.vm)


class VmPinned(Case):
    """Unlike under `MigrationFails`, the other VMs move, so that a drain is nearly complete."""

    fault = "vm-pinned"
    summary = "{case.vm} cannot migrate, because its node is its only possible owner"
    advice = "Check that every VM has moved before you go on, and stop if one has not."
    unfit = "the script moves no running clustered VM"

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        for vm in reversed(_moved_vms(clean)):
            if clean.before.settings.get((vm, "clustered")):
                yield cls(vm=vm)

    async def arm(self, injector: Injector) -> None:
        api = injector.cluster.api
        group: Group = await api.get(path("groups", self.vm))
        for resource in group["resources"]:
            if resource["type"] == "Virtual Machine":
                settings = {"PossibleOwners": [group["owner"]]}
                await api.patch(path("resources", resource["name"]), {"settings": settings})
        await injector.settle()
