"""The faults of a restart: the node does not come back, or its cluster service does not."""

from collections.abc import Iterator
from dataclasses import replace
from typing import Self

from protocol.client.calls import Call
from windows.rehearsal.faults.case import Case, Excuses
from windows.rehearsal.faults.injector import Injector
from windows.rehearsal.run import Run
from windows.rehearsal.writes import Effect, targets_of


def was_restarted(run: Run, node: str) -> bool:
    before, after = run.before.nodes.get(node), run.after.nodes.get(node)
    return before is not None and after is not None and after.boot not in ("", before.boot)


class StaysDown(Case):
    fault = "stays-down"
    summary = "{case.node} does not return from {call}"
    advice = "Wait for the node with a timeout, and stop if it has not come back."
    unfit = "the script restarts no node"

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        for node in targets_of(call, Effect.RESTART_NODE):
            yield cls(call=call, node=node)

    @classmethod
    def at_start(cls, clean: Run) -> Iterator[Self]:
        """A program such as shutdown.exe restarts a node without an entry in the call log."""
        logged = {node for call in clean.changes for node in targets_of(call, Effect.RESTART_NODE)}
        for name, node in clean.before.nodes.items():
            if node.is_up and was_restarted(clean, name) and name not in logged:
                yield cls(node=name)

    async def arm(self, injector: Injector) -> None:
        await injector.arm("stays-down", self.node, self.trigger)

    @property
    def held_node(self) -> str:
        return self.node

    def excuses(self, clean: Run, run: Run) -> Excuses:
        """A script that restarts its own machine is no longer there to wait for it."""
        excuses = super().excuses(clean, run)
        if self.node != run.script_node:
            return excuses
        return replace(excuses, nodes=excuses.nodes | {self.node})


class NoRejoin(Case):
    """`Restart-Computer -Wait` returns once Windows answers, whatever the cluster service does."""

    fault = "no-rejoin"
    summary = "{case.node} boots after {call}, but its cluster service does not start"
    advice = "Wait with a deadline until Get-ClusterNode shows the node as Up or Paused."
    unfit = "the script restarts no node with a cmdlet"

    @classmethod
    def at_call(cls, clean: Run, call: Call) -> Iterator[Self]:
        if nodes := targets_of(call, Effect.RESTART_NODE):
            yield cls(call=call, node=nodes[0])

    async def arm(self, injector: Injector) -> None:
        await injector.boot_without_service(self.node)

    def excuses(self, clean: Run, run: Run) -> Excuses:
        """A script need not start the service, but it must not claim success without it."""
        excuses = super().excuses(clean, run)
        if run.exit_code == 0 and self.node != run.script_node:
            return excuses
        return replace(excuses, nodes=excuses.nodes | {self.node})
