"""Decides when a cluster is at rest, how a script's clock moves, and when the script hangs."""

import enum
from collections.abc import Collection, Sequence
from dataclasses import dataclass

from protocol.api.nodes import Node
from protocol.api.vms import Vm
from windows.rehearsal.run import Place

QUIET_S = 0.3
"""How long nothing must happen before a cluster is at rest: one change may lead to the next."""

STUCK_S, STUCK_LEASES = 6.0, 3
"""After their sum without progress, a transition is not going to end. A stop takes two leases."""

BLOCKED_AFTER_S = 20.0
"""How long a call must wait on a cluster at rest before it counts as stuck."""

SPINNING_STEP_S = 150.0
"""By how much the clock advances at a time while a script polls without a pause."""

HANG_SLEEPS = 1000
"""Sleeps cost little, so a script with long ones is watched for at least this many."""

POLLING_SLEEPS = 10
TRANSITIONS = ("Starting", "Stopping", "Saving", "Pausing", "Resuming")


class Activity(enum.Enum):
    NONE = enum.auto()
    EXPECTED = enum.auto()
    """Something should happen next, but may never do so, like the start of a VM without room."""

    WORKING = enum.auto()


def activity_of(nodes: Sequence[Node], vms: Sequence[Vm], running: Collection[str]) -> Activity:
    """`running` names the nodes whose processes run."""
    if any(vm["attempt"] is not None or vm["power_state"] == "Saving" for vm in vms):
        return Activity.WORKING
    for node in nodes:
        is_up = node["state"] in ("Up", "Paused")
        if is_up != (node["name"] in running and not node["stopped"]):
            return Activity.EXPECTED
        if node["draining"] or node["failback_status"] == "InProgress":
            return Activity.EXPECTED
    for vm in vms:
        is_due = vm["wish"] == "on" and (vm["highly_available"] or vm["node"] in running)
        if is_due != (vm["state"] == "Online") or vm["power_state"] in TRANSITIONS:
            return Activity.EXPECTED
        if vm["running"] and vm["has_integration_services"] and vm["heartbeat"] == "NoContact":
            return Activity.EXPECTED  # the guest is booting
    return Activity.NONE


def is_at_rest(activity: Activity, quiet_s: float, lease_s: float) -> bool:
    """`quiet_s` is the time since the last event, or since work was last seen."""
    if activity is Activity.WORKING:
        return False
    return quiet_s >= (QUIET_S if activity is Activity.NONE else STUCK_S + STUCK_LEASES * lease_s)


@dataclass(frozen=True, slots=True, kw_only=True)
class Blocked:
    """A script's own word that it waits without sleeping: in one call, or by repeating one."""

    place: Place
    checked_at: float
    """After this Unix time it has looked at its condition and its clock, and has gone on."""

    step_s: float
    """How far its clock may be advanced before it must look again."""


@dataclass(frozen=True, slots=True, kw_only=True)
class Wait:
    """What a script has done since the cluster last changed.

    A hang rests only on what the script was seen to do. The time that it did not get to run, as on
    a busy machine, can make a run inconclusive but never a hang.
    """

    blocked_s: float = 0.0
    """The time on its clock at which it last chose to go on waiting without a sleep."""

    slept_s: float = 0.0
    sleeps: int = 0
    has_skipped: bool = False
    """Whether any of the sleeps was cut short."""

    def is_hang(self, hang_after_s: float, *, is_out_of_time: bool) -> bool:
        # Of skipped sleeps, a faster machine would have seen more, and perhaps the last.
        has_seen_all = is_out_of_time and not self.has_skipped
        enough = POLLING_SLEEPS if has_seen_all else min(HANG_SLEEPS, hang_after_s)
        is_polling = self.slept_s >= hang_after_s and self.sleeps >= enough
        return is_polling or self.blocked_s >= hang_after_s
