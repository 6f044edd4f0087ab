"""Faults that are there before the script starts."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Self

from cli.paths import path
from lab.faults.power import NodePower
from lab.rehearsal.faults.case import Case, Excuses
from lab.rehearsal.faults.injector import Injector
from lab.rehearsal.run import Run, is_about
from protocol.event_ids import EventId


def _nodes_relied_on(clean: Run) -> list[str]:
    """Return the running nodes. Those that received VMs and were not worked on are first."""
    named = {node for node in clean.before.nodes for call in clean.changes if is_about(call, node)}
    targets = {event["node"] for event in clean.events_of(EventId.MIGRATION_COMMITTED)}
    running = [name for name, node in clean.before.nodes.items() if node.is_up]
    return sorted(reversed(running), key=lambda node: (node in named, node not in targets))


class NodeUnusable(Case):
    advice = "Check first that the nodes which you rely on are Up, and stop if one is not."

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
            if node != own_node:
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
