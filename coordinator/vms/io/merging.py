"""Deleting a VM whose checkpoints must be merged first, as Remove-VM does."""

import asyncio
from dataclasses import replace
from http import HTTPStatus

from coordinator.io.api.core_client import CoreClient, is_success
from coordinator.io.api.route import ACCEPTED, OK, Reply
from coordinator.vms.checkpoints.plans import DeleteCheckpoints
from coordinator.vms.lifecycle import DeleteVm
from protocol.error_codes import ErrorCode

MERGE_TIMEOUT_S = 45.0
"""After that the deletion is reported as partly done, and the merge goes on."""

POLL_INTERVAL_S = 0.05


async def delete_after_merge(core: CoreClient, request: DeleteVm) -> Reply:
    """A refusal has changed nothing, unless its code is `partly-done`."""
    deadline = asyncio.get_running_loop().time() + MERGE_TIMEOUT_S
    while True:
        reply = await core.ask(request, OK)
        vm = core.snapshot.state.cache.vms.get(request.vm)
        if vm is None or _error_code(reply) != ErrorCode.HAS_CHECKPOINTS:
            return reply
        held = vm.checkpoints
        is_being_read = held.is_stale and not held.failure
        if (request.keep_disks or not vm.spec.home) and not is_being_read:
            reply = await core.ask(DeleteCheckpoints(request.vm), ACCEPTED)
            if is_success(reply):
                return await _delete_after_job(core, request, reply.data["job"], deadline)
            if held.is_stale or _error_code(reply) != ErrorCode.VM_BUSY:
                return reply
        if not await _pause(deadline):
            return await core.ask(request, OK)


async def _delete_after_job(
    core: CoreClient, request: DeleteVm, number: int, deadline: float
) -> Reply:
    ended = None
    while ended is None and await _pause(deadline):
        vm = core.snapshot.state.cache.vms.get(request.vm)
        if vm is None:
            return await core.ask(request, OK)
        if vm.checkpoints.last is not None and vm.checkpoints.last.number >= number:
            ended = vm.checkpoints.last
    reply = await core.ask(request, OK)
    if reply.status != HTTPStatus.CONFLICT:
        return reply
    code = ErrorCode.PARTLY_DONE
    if ended is None:
        detail = "its checkpoints are still being deleted and merged. Repeat this afterwards."
    elif ended.changes:
        detail = f"as for its checkpoints, {ended.explanation}"
    elif ended.reason:
        code = ErrorCode.HAS_CHECKPOINTS
        detail = f"it keeps its checkpoints, because {ended.reason}"
    else:
        detail = f"its checkpoints were. {reply.data['error']['message']}"
    error = {"code": code.value, "message": f"VM {request.vm} was not deleted; {detail}"}
    return replace(reply, data={"error": reply.data["error"] | error})


def _error_code(reply: Reply) -> str:
    return "" if is_success(reply) else str(reply.data["error"]["code"])


async def _pause(deadline: float) -> bool:
    """Wait for one interval, and return whether there is time left."""
    await asyncio.sleep(POLL_INTERVAL_S)
    return asyncio.get_running_loop().time() < deadline
