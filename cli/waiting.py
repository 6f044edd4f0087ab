"""Polls the API until a VM, group, node or operation reaches a state."""

from collections.abc import Awaitable, Callable, Mapping
from http import HTTPStatus
from typing import TYPE_CHECKING, Any, TypeVar

from cli.errors import CliError, Inconclusive, Interrupted, RequestRefused, Unreachable
from cli.paths import path
from cli.session import Data, Session
from protocol.naming import same_name

if TYPE_CHECKING:
    from protocol.api.groups import Group, Resource
    from protocol.api.nodes import Node
    from protocol.api.vms import Vm


OUTAGE_TIMEOUT_S = 60.0
"""How long a command keeps polling while no coordinator answers."""

APPLY_TIMEOUT_S = 10.0
WAIT_TIMEOUT_S = 120.0
CHECKPOINT_TIMEOUT_S = 3600.0

_Row = TypeVar("_Row", bound=Mapping[str, Any])


class VmFailed(CliError):
    """The VM will not reach the expected state."""

    code = "vm-failed"


class GroupFailed(CliError):
    """The group will not reach the expected state."""

    code = "group-failed"


class MovedElsewhere(CliError):
    """A disk or volume did not arrive at the node that was asked for."""

    code = "moved-elsewhere"


class Superseded(CliError):
    """The cluster no longer tries to reach the requested state."""

    code = "superseded"


def check_desired_state(row: "Vm | Group | Resource", state: str) -> None:
    """Raise Superseded if the desired state of a VM, group or resource is no longer `state`."""
    name = row.get("name")
    desired = row.get("wish")
    if (state, desired) == ("Online", "off"):
        cause = "another request stopped it, its guest powered off, or its node was lost"
    elif (state, desired) == ("Offline", "on"):
        cause = "its memory could not be saved, or another request started it"
    else:
        return
    raise Superseded(f"{name} will not be {state}, because {cause}: hvlab events says which")


def check_latest(kind: str, number: int, latest: int) -> None:
    """Raise Inconclusive if a VM's record of its latest storage move or transfer is of another."""
    if latest != number:
        raise Inconclusive(
            f"the {kind} has ended, but a later one replaced its record: see hvlab events"
        )


def check_owner(name: str, row: Data, node: str | None) -> None:
    """Raise MovedElsewhere if the move of a disk or volume has ended without `node` owning it."""
    if node is not None and not same_name(row["owner"] or "", node):
        raise MovedElsewhere(
            f"{name} is owned by {row['owner'] or 'no node'} instead of {node}, because {node} "
            "could no longer take it or another move intervened: hvlab events says which"
        )


async def wait_for_vm(
    session: Session, vm: str, state: str, timeout_s: float = WAIT_TIMEOUT_S
) -> "Vm":
    """Wait until the VM is in `state` and return its row.

    Raises VmFailed if it fails, Superseded if it is no longer wanted, and Inconclusive on timeout.
    """
    deadline = session.now() + timeout_s
    last_line = ""
    while True:
        now: Vm = await get_after_request(session, path("vms", vm))
        check_desired_state(now, state)
        if now["state"] == state:
            return now
        if now["state"] == "Failed":
            raise VmFailed(
                f"{vm} is Failed instead of {state}{reason_suffix(now)}: see hvlab events"
            )
        if session.now() >= deadline and await transfers_memory(session, now):
            deadline = session.now() + timeout_s
        elif session.now() >= deadline:
            raise Inconclusive(
                f"{vm} is still {now['state']} after {timeout_s:g} s{reason_suffix(now)}: "
                "check again later"
            )
        line = now.get("reason") or f"{now['state']} on {now.get('node') or 'no node'}"
        if line != last_line and not session.options.as_json:
            last_line = line
            session.stderr.print(f"{vm}: {line}")
        await session.sleep()


async def wait_for_group(
    session: Session,
    group: str,
    state: str,
    timeout_s: float = WAIT_TIMEOUT_S,
) -> "Group":
    """Wait until the group is in `state` and return its row."""

    def is_done(now: "Group") -> bool:
        check_desired_state(now, state)
        if now["state"] == state or (now.get("core") and _is_core_group_at(now, state)):
            return True
        if now["state"] == "Failed" != state:
            raise GroupFailed(
                f"{group} is Failed instead of {state}{reason_suffix(now)}: see hvlab events"
            )
        return False

    def describe(now: "Group") -> str:
        return f"{group} is still {now['state']} on {now['owner']}"

    return await wait_for_row(session, path("groups", group), is_done, describe, timeout_s)


def _is_core_group_at(row: "Group", state: str) -> bool:
    """A core group may be empty, or have a witness that stays online or has failed."""
    if state == "Online":
        return not row["resources"]
    if row["state"] == "Online":
        raise Superseded(f"{row['name']} was started again by another request: see hvlab events")
    return bool(row["state"] != "Pending")


def is_moved(before: "Group", now: "Group", node: str) -> bool:
    """Return whether a group's move to `node` is complete. `before` is its row before the move.

    Raises GroupFailed if the move has ended elsewhere, or if no node can start the group.
    """
    name, state, is_moving = now["name"], now["state"], now.get("moving_to") is not None
    if state == "Failed" != before["state"]:
        raise GroupFailed(
            f"{name} is Failed instead of {before['state']}{reason_suffix(now)}: see hvlab events"
        )
    if state == "Pending":
        return False
    if is_moving and state != "Online" and now["reason"]:
        raise GroupFailed(
            f"{name} is stopped and cannot start{reason_suffix(now)}: it starts by itself once a "
            "node can take it"
        )
    if now.get("moving_to", node) is None and now["owner"] != node:
        raise GroupFailed(
            f"{name} is {state} on {now['owner']} instead of {node}, because {node} could no "
            "longer take it, its memory could not be saved, or another request intervened: "
            "hvlab events says which"
        )
    if before["state"] == "Online" and not is_moving:
        check_desired_state(now, "Online")
        if now.get("wish") == "on":
            return bool(state == "Online")
    return (
        now["owner"] == node and not is_moving and state in (before["state"], "Online", "Offline")
    )


async def wait_for_move(session: Session, before: "Group", node: str) -> "Group":
    """Wait until the group whose row was `before` has moved to `node`, and return its row."""

    def describe(now: "Group") -> str:
        return f"{now['name']} is still {now['state']} on {now['owner']}"

    url_path = path("groups", before["name"])
    return await wait_for_row(
        session,
        url_path,
        lambda now: is_moved(before, now, node),
        describe,
        is_working=lambda now: _group_transfers_memory(session, now),
    )


async def transfers_memory(session: Session, vm: "Vm") -> bool:
    """Return whether the VM is being saved or restored, and its volume still serves I/O."""
    power_state = vm.get("power_state")
    is_restoring = power_state == "Starting" and vm.get("saved")
    if power_state != "Saving" and not is_restoring:
        return False
    return await _is_home_accessible(session, vm)


async def _is_home_accessible(session: Session, vm: "Vm") -> bool:
    """Return whether the storage of the VM's files is known to serve I/O."""
    for volume in await get_after_request(session, "/volumes"):
        if volume["name"] == vm["home"]:
            return volume.get("fault_state") in ("NoFaults", "NoDirectIO")
    # Dedicated disks and local storage are not in that list, but only the VM's node uses them.
    if not vm["node"]:
        return False
    node = await get_after_request(session, path("nodes", vm["node"]))
    disk_io = node.get("disk_io")
    return disk_io is not None and disk_io["operations_per_s"] > 0


async def _group_transfers_memory(session: Session, group: "Group") -> bool:
    if group.get("core") or group["state"] != "Pending":
        return False
    vm: Vm = await get_after_request(session, path("vms", group["name"]))
    return await transfers_memory(session, vm)


async def wait_for_checkpoint_job(session: Session, vm: str, number: int, done: str) -> Data:
    """Wait until the job has ended, and return the tree. `done` completes "The checkpoint was"."""

    async def is_working(_: Data) -> bool:
        return await _is_home_accessible(session, await get_after_request(session, path("vms", vm)))

    return await wait_for_row(
        session,
        path("vms", vm, "checkpoints"),
        lambda row: bool(row["last_job"] and row["last_job"]["job"] >= number),
        lambda _: f"the checkpoint of {vm} is still being {done}",
        CHECKPOINT_TIMEOUT_S,
        is_working,
    )


async def wait_for_row(
    session: Session,
    url_path: str,
    is_done: Callable[[_Row], bool],
    describe: Callable[[_Row], str],
    timeout_s: float = WAIT_TIMEOUT_S,
    is_working: Callable[[_Row], Awaitable[bool]] | None = None,
) -> _Row:
    """Poll `url_path` until `is_done` accepts the row, and return the row.

    On timeout, raises Inconclusive with the text from `describe`, unless `is_working` then
    says that the cluster is still busy with the request.
    """
    deadline = session.now() + timeout_s
    while True:
        now: _Row = await get_after_request(session, url_path)
        if is_done(now):
            return now
        if session.now() >= deadline and is_working is not None and await is_working(now):
            deadline = session.now() + timeout_s
        elif session.now() >= deadline:
            raise Inconclusive(
                f"{describe(now)} after {timeout_s:g} s{reason_suffix(now)}: check again later"
            )
        await session.sleep()


async def require_applied(
    session: Session, reply: Data, url_path: str, describe_rest: Callable[[Data], str]
) -> Data:
    """Return the row of a stored change once `describe_rest` finds nothing left to do.

    The API has waited already, but replies also if a fault keeps a node from applying the change.
    """
    if not describe_rest(reply):
        return reply
    return await wait_for_row(
        session,
        url_path,
        lambda row: not describe_rest(row),
        lambda row: f"the change is stored, but {describe_rest(row)}",
        APPLY_TIMEOUT_S,
    )


def reason_suffix(row: Mapping[str, Any]) -> str:
    """Return the row's reason in parentheses, or "" if it has none."""
    return f" ({row['reason'].rstrip('.')})" if row.get("reason") else ""


async def wait_for_node(
    session: Session, node: str, states: tuple[str, ...], timeout_s: float = WAIT_TIMEOUT_S
) -> "Node":
    """Wait until the node is in one of `states` and return its row.

    A node is Down before the VMs that it was running have failed over, so this waits for them too.
    """

    def is_done(now: "Node") -> bool:
        is_stopping = "Down" in states
        if now.get("stopped", is_stopping) != is_stopping:
            action = "started" if is_stopping else "stopped"
            raise Superseded(f"{node} was {action} by another request: see hvlab events")
        return now["state"] in states and not (is_stopping and now.get("running_vms"))

    def describe(now: "Node") -> str:
        return f"{node} is still {now['state']}"

    return await wait_for_row(session, path("nodes", node), is_done, describe, timeout_s)


async def get_during_outage(session: Session, url_path: str, since: float, **query: Any) -> Any:
    """GET `url_path` for an accepted request, or return None if no coordinator can answer.

    Raises Inconclusive once OUTAGE_TIMEOUT_S have passed since `since`.
    """
    try:
        return await session.api.get(url_path, **query)
    except (Unreachable, RequestRefused) as exc:
        if isinstance(exc, RequestRefused) and exc.status != HTTPStatus.SERVICE_UNAVAILABLE:
            raise
        if session.now() >= since + OUTAGE_TIMEOUT_S:
            raise Inconclusive(
                f"the request was accepted, but its result is unknown: {exc}"
            ) from exc
        return None


async def get_after_request(session: Session, url_path: str, **query: Any) -> Any:
    """GET `url_path` for an accepted request, and wait out a change of leader."""
    since = session.now()
    while (data := await get_during_outage(session, url_path, since, **query)) is None:
        await session.sleep()
    return data


async def follow(
    session: Session,
    url_path: str,
    is_over: Callable[[_Row], bool],
    cancel_path: str,
    describe: str,
) -> _Row:
    """Poll `url_path` until `is_over` accepts the row, and return the row.

    `is_over` sees every row and may display progress. The first Ctrl-C posts to `cancel_path`; a
    second raises Interrupted and leaves the operation running.
    """
    cancelling = False
    last_response_at = session.now()
    with session.interrupts() as presses:
        while True:
            row: _Row | None = await get_during_outage(session, url_path, last_response_at)
            if row is not None:
                last_response_at = session.now()
                if is_over(row):
                    return row
            if presses.count > 1:
                raise Interrupted(f"stopped waiting; {describe} continues in the background")
            if presses.count and not cancelling:
                cancelling = True
                await cancel(session, cancel_path)
            await session.sleep()


async def cancel(session: Session, cancel_path: str) -> None:
    """Request cancellation. A refusal is only printed, since the row reports the outcome."""
    session.stderr.print("Cancelling. Press Ctrl-C again to stop waiting.")
    try:
        await session.api.post(cancel_path)
    except (RequestRefused, Inconclusive) as exc:
        session.stderr.print(str(exc), soft_wrap=True)
