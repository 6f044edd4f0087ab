"""Polls the API until a VM, group, node or operation reaches a state."""

from collections.abc import Callable
from typing import Any

from cli.errors import Declined, Inconclusive, Interrupted, NoApi, ShellError
from cli.paths import path
from cli.session import Data, Session

LONELY_S = 60.0
"""How long a command keeps polling while no coordinator answers."""

WAIT_S = 120.0


class VmFailed(ShellError):
    """The VM will not reach the expected state."""

    code = "vm-failed"


class GroupFailed(ShellError):
    """The group will not reach the expected state."""

    code = "group-failed"


async def until_vm(session: Session, vm: str, state: str, within_s: float = WAIT_S) -> Data:
    """Wait until the VM is in `state` and return its row.

    Raises VmFailed if it fails, and Inconclusive on timeout.
    """
    give_up_at = session.now() + within_s
    said = ""
    while True:
        now: Data = await session.api.get(path("vms", vm))
        if now["state"] == state:
            return now
        if now["state"] == "Failed":
            raise VmFailed(f"{vm} is Failed instead of {state}{why(now)}: see hvlab events")
        if session.now() >= give_up_at:
            raise Inconclusive(
                f"{vm} is still {now['state']} after {within_s:g} s: check again later"
            )
        line = now.get("reason") or f"{now['state']} on {now.get('node') or 'no node'}"
        if line != said and not session.call.as_json:
            said = line
            session.aloud.print(f"{vm}: {line}", markup=False, highlight=False)
        await session.rest()


async def until_group(
    session: Session,
    group: str,
    state: str,
    also: Callable[[Data], bool] = lambda row: True,
    within_s: float = WAIT_S,
) -> Data:
    """Wait until the group is in `state` and `condition` is true of its row. Return the row."""

    def is_so(now: Data) -> bool:
        if now["state"] == state and also(now):
            return True
        if now["state"] == "Failed" != state:
            raise GroupFailed(f"{group} is Failed instead of {state}{why(now)}: see hvlab events")
        return False

    def what(now: Data) -> str:
        return f"{group} is still {now['state']} on {now['owner']}"

    return await until_row(session, path("groups", group), is_so, what, within_s)


async def until_row(
    session: Session,
    where: str,
    is_so: Callable[[Data], bool],
    what: Callable[[Data], str],
    within_s: float = WAIT_S,
) -> Data:
    """Poll `url_path` until `is_done` accepts the row, and return the row.

    On timeout, raises Inconclusive with the text from `describe`.
    """
    give_up_at = session.now() + within_s
    while True:
        now: Data = await session.api.get(where)
        if is_so(now):
            return now
        if session.now() >= give_up_at:
            raise Inconclusive(f"{what(now)} after {within_s:g} s{why(now)}: check again later")
        await session.rest()


def why(row: Data) -> str:
    """Return the row's reason in parentheses, or "" if it has none."""
    return f" ({row['reason'].rstrip('.')})" if row.get("reason") else ""


async def until_node(
    session: Session, node: str, states: tuple[str, ...], within_s: float = WAIT_S
) -> Data:
    """Wait until the node is in one of `states` and return its row."""

    def what(now: Data) -> str:
        return f"{node} is still {now['state']}"

    where = path("nodes", node)
    return await until_row(session, where, lambda now: now["state"] in states, what, within_s)


async def patiently(session: Session, where: str, since: float) -> Any:
    """GET `url_path`, or return None if no coordinator answers.

    Raises NoApi once OUTAGE_TIMEOUT_S have passed since `since`.
    """
    try:
        return await session.api.get(where)
    except NoApi:
        if session.now() >= since + LONELY_S:
            raise
        return None


async def follow(
    session: Session, where: str, is_over: Callable[[Data], bool], stop: str, what: str
) -> Data:
    """Poll `url_path` until `is_over` accepts the row, and return the row.

    `is_over` sees every row and may display progress. The first Ctrl-C posts to `cancel_path`; a
    second raises Interrupted and leaves the operation running.
    """
    cancelling = False
    heard_at = session.now()
    with session.interrupts() as presses:
        while True:
            row: Data | None = await patiently(session, where, heard_at)
            if row is not None:
                heard_at = session.now()
                if is_over(row):
                    return row
            if presses.count > 1:
                raise Interrupted(f"stopped waiting; {what} continues in the background")
            if presses.count and not cancelling:
                cancelling = True
                await cancel(session, stop)
            await session.rest()


async def cancel(session: Session, stop: str) -> None:
    """Request cancellation. A refusal is only printed, since the row reports the outcome."""
    session.aloud.print("Cancelling. Press Ctrl-C again to stop waiting.", markup=False)
    try:
        await session.api.post(stop)
    except (Declined, Inconclusive) as exc:
        session.aloud.print(str(exc), markup=False, highlight=False, soft_wrap=True)
