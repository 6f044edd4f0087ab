"""Tries a refusal's remedies in dry runs, so that it advises nothing that would be refused too."""

from collections.abc import Awaitable, Callable
from dataclasses import replace

from coordinator.requests import Declined, Request, Response
from coordinator.txn.dry_run import DryRun
from coordinator.vms.lifecycle import StartVm, StopVm
from coordinator.vms.power import ResumeVm, ShutDownVm
from coordinator.vms.reconfigure import SetVm
from coordinator.vms.roles import SetVmRole
from coordinator.vms.saving import DiscardState, SaveVm
from protocol.names import VmName
from protocol.remedies import Action

REQUESTS: dict[Action, Callable[[VmName], Request]] = {
    Action.START_VM: StartVm,
    Action.SHUT_DOWN_VM: ShutDownVm,
    Action.TURN_OFF_VM: StopVm,
    Action.SAVE_VM: SaveVm,
    Action.RESUME_VM: ResumeVm,
    Action.DISCARD_STATE: DiscardState,
    Action.MAKE_HA: lambda vm: SetVmRole(vm, clustered=True),
    Action.ENABLE_METERING: lambda vm: SetVm(vm, {"resource_metering": True}),
}
"""The actions that can have an obstacle of their own. Others are advised only where they work."""


async def with_feasible_remedies(
    refusal: Declined, ask: Callable[[Request], Awaitable[Response]]
) -> Declined:
    """Drop each remedy whose first action is refused. If none is left, the message says why."""
    feasible = []
    obstacles = []
    for remedy in refusal.remedies:
        make_request = REQUESTS.get(remedy.actions[0])
        answer = make_request and await ask(DryRun(make_request(VmName(remedy.target))))
        if isinstance(answer, Declined):
            obstacles.append(answer.message)
        else:
            feasible.append(remedy)
    if feasible or not obstacles:
        return replace(refusal, remedies=tuple(feasible))
    message = f"{refusal.message} That is not possible now. {obstacles[-1]}"
    return replace(refusal, message=message, remedies=())
