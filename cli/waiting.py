"""Polls the API until a VM, group, node or operation reaches a state."""

from collections.abc import Callable
from typing import Any

from cli.errors import CliError, Inconclusive, Interrupted, NoApi, RequestRefused
from cli.paths import path
from cli.session import Data, Session
from protocol.naming import same_name

OUTAGE_TIMEOUT_S = 60.0
"""How long a command keeps polling while no coordinator answers."""

WAIT_TIMEOUT_S = 120.0


class VmFailed(CliError):
    """The VM will not reach the expected state."""

    code = "vm-failed"


class GroupFailed(CliError):
    """The group will not reach the expected state."""

    code = "group-failed"


class MovedElsewhere(CliError):
    """A disk or volume did not arrive at the node that was asked for."""

    code = "moved-elsewhere"


def check_owner(name: str, row: Data, node: str | None) -> None:
    """Raise MovedElsewhere if the move of a disk or volume has ended without `node` owning it."""
    if node is not None and not same_name(row["owner"] or "", node):
        raise MovedElsewhere(
            f"{name} is owned by {row['owner'] or 'no node'} instead of {node}, because {node} "
            "could no longer take it or another move intervened: hvlab events says which"
        )


async def wait_for_vm(
    session: Session, vm: str, state: str, timeout_s: float = WAIT_TIMEOUT_S
) -> Data:
    """Wait until the VM is in `state` and return its row.

    Raises VmFailed if it fails, and Inconclusive on timeout.
    """
    deadline = session.now() + timeout_s
    last_line = ""
    while True:
        now: Data = await session.api.get(path("vms", vm))
        if now["state"] == state:
            return now
        if now["state"] == "Failed":
            raise VmFailed(
                f"{vm} is Failed instead of {state}{reason_suffix(now)}: see hvlab events"
            )
        if session.now() >= deadline:
            raise Inconclusive(
                f"{vm} is still {now['state']} after {timeout_s:g} s: check again later"
            )
        line = now.get("reason") or f"{now['state']} on {now.get('node') or 'no node'}"
        if line != last_line and not session.options.as_json:
            last_line = line
            session.stderr.print(f"{vm}: {line}", markup=False, highlight=False)
        await session.sleep()


async def wait_for_group(
    session: Session,
    group: str,
    state: str,
    timeout_s: float = WAIT_TIMEOUT_S,
) -> Data:
    """Wait until the group is in `state` and return its row."""

    def is_done(now: Data) -> bool:
        if now["state"] == state:
            return True
        if now["state"] == "Failed" != state:
            raise GroupFailed(
                f"{group} is Failed instead of {state}{reason_suffix(now)}: see hvlab events"
            )
        return False

    def describe(now: Data) -> str:
        return f"{group} is still {now['state']} on {now['owner']}"

    return await wait_for_row(session, path("groups", group), is_done, describe, timeout_s)


def is_moved(before: Data, now: Data, node: str) -> bool:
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
    return (
        now["owner"] == node and not is_moving and state in (before["state"], "Online", "Offline")
    )


async def wait_for_move(session: Session, before: Data, node: str) -> Data:
    """Wait until the group whose row was `before` has moved to `node`, and return its row."""

    def describe(now: Data) -> str:
        return f"{now['name']} is still {now['state']} on {now['owner']}"

    url_path = path("groups", before["name"])
    return await wait_for_row(session, url_path, lambda now: is_moved(before, now, node), describe)


async def wait_for_row(
    session: Session,
    url_path: str,
    is_done: Callable[[Data], bool],
    describe: Callable[[Data], str],
    timeout_s: float = WAIT_TIMEOUT_S,
) -> Data:
    """Poll `url_path` until `is_done` accepts the row, and return the row.

    On timeout, raises Inconclusive with the text from `describe`.
    """
    deadline = session.now() + timeout_s
    while True:
        now: Data = await session.api.get(url_path)
        if is_done(now):
            return now
        if session.now() >= deadline:
            raise Inconclusive(
                f"{describe(now)} after {timeout_s:g} s{reason_suffix(now)}: check again later"
            )
        await session.sleep()


def reason_suffix(row: Data) -> str:
    """Return the row's reason in parentheses, or "" if it has none."""
    return f" ({row['reason'].rstrip('.')})" if row.get("reason") else ""


async def wait_for_node(
    session: Session, node: str, states: tuple[str, ...], timeout_s: float = WAIT_TIMEOUT_S
) -> Data:
    """Wait until the node is in one of `states` and return its row."""

    def describe(now: Data) -> str:
        return f"{node} is still {now['state']}"

    url_path = path("nodes", node)
    return await wait_for_row(
        session, url_path, lambda now: now["state"] in states, describe, timeout_s
    )


async def get_during_outage(session: Session, url_path: str, since: float, **query: str) -> Any:
    """GET `url_path`, or return None if no coordinator answers.

    Raises NoApi once OUTAGE_TIMEOUT_S have passed since `since`.
    """
    try:
        return await session.api.get(url_path, **query)
    except NoApi:
        if session.now() >= since + OUTAGE_TIMEOUT_S:
            raise
        return None


async def follow(
    session: Session,
    url_path: str,
    is_over: Callable[[Data], bool],
    cancel_path: str,
    describe: str,
) -> Data:
    """Poll `url_path` until `is_over` accepts the row, and return the row.

    `is_over` sees every row and may display progress. The first Ctrl-C posts to `cancel_path`; a
    second raises Interrupted and leaves the operation running.
    """
    cancelling = False
    last_response_at = session.now()
    with session.interrupts() as presses:
        while True:
            row: Data | None = await get_during_outage(session, url_path, last_response_at)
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
    session.stderr.print("Cancelling. Press Ctrl-C again to stop waiting.", markup=False)
    try:
        await session.api.post(cancel_path)
    except (RequestRefused, Inconclusive) as exc:
        session.stderr.print(str(exc), markup=False, highlight=False, soft_wrap=True)
