"""Create, join and remove clusters. Shared by the commands and the PowerShell cmdlets."""

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from cli.cluster_status import get_summary
from cli.errors import Inconclusive, RequestRefused
from cli.session import Data, Session
from protocol.error_codes import ErrorCode, clears_by_itself

T = TypeVar("T")

REMOVE_TIMEOUT_S = 60.0
FREE_TIMEOUT_S = 20.0


async def form(
    session: Session, name: str, nodes: Sequence[str], force: bool = False, mode: str | None = None
) -> Session:
    """Create a cluster and return a session for it.

    Without `nodes`, use all free nodes. Without `mode`, the coordinator chooses the quorum mode.
    """
    members = list(nodes) or (await get_summary(session.api))["available"]
    body: Data = {"name": name, "nodes": members} | ({"mode": mode} if mode else {})
    await session.api.post("/clusters", {**body, "force": True} if force else body)
    return session.for_cluster(name)


async def join(session: Session, node: str, force: bool = False) -> Data:
    """Add a node to the cluster and return the cluster's status."""
    body: Data = {"node": node}
    status: Data = await session.api.post("/nodes", {**body, "force": True} if force else body)
    return status


async def with_validation_override(
    session: Session, request: Callable[[bool], Awaitable[T]], force: bool
) -> T:
    """Return `request(force)`, offering to force it if the nodes failed their last validation.

    The offer is made only on a terminal and without --json. A script must pass `force`.
    """
    try:
        return await request(force)
    except RequestRefused as exc:
        if (
            exc.code != ErrorCode.VALIDATION_FAILED
            or session.options.as_json
            or not session.stderr.is_terminal
        ):
            raise
        session.stderr.print(str(exc), soft_wrap=True)
        answer = await session.ask("Continue anyway? [y/N]")
        if answer is None or answer.strip().lower() not in ("y", "yes"):
            raise
        return await request(True)


def validation_warning(cluster: Data, only: str | None = None) -> str:
    """Return a warning about members that were not validated with all others, or "".

    Such a node may still have been validated alone, or with only some of the members.
    """
    nodes = [
        node["name"]
        for node in cluster["nodes"]
        if node["validation"] is None and only in (None, node["name"])
    ]
    if not nodes:
        return ""
    names = ", ".join(nodes)
    return (
        f"No validation covered all members together when {names} joined. "
        "Run hvlab validate to test the whole cluster."
    )


async def remove(session: Session) -> Data:
    """Remove the cluster's witness, volumes and disks, then the cluster itself.

    A cluster that still has groups is left unchanged. Returns once its nodes are free.
    """
    api, deadline = session.api, session.now() + REMOVE_TIMEOUT_S
    nodes = {row["name"] for row in await api.nodes() if row["connected"]}
    while True:
        try:
            removed: Data = await api.delete("/cluster")
            break
        except RequestRefused as exc:
            if session.now() >= deadline or not await _clear_blocker(session, exc.code):
                raise
        await session.sleep()
    await _wait_until_free(session, nodes)
    return {**removed, "free": sorted(nodes)}


async def _clear_blocker(session: Session, code: str) -> bool:
    """Try to clear the cause of refusal `code`. Return False if only the user can clear it."""
    try:
        match code:
            case ErrorCode.WITNESS_REMAINS:
                await session.api.put("/quorum", {"mode": "NodeMajority"})
            case ErrorCode.DISKS_REMAIN:
                await _release_disks(session)
            case _:
                return clears_by_itself(code)
    except RequestRefused as exc:
        return clears_by_itself(exc.code)
    return True


async def _release_disks(session: Session) -> None:
    for row in await session.api.get("/disks"):
        if row["volume"]:
            await session.api.delete(f"/volumes/{row['volume']}")
        elif row["clustered"] and row["state"] in ("Online", "Offline"):
            await session.api.delete(f"/disks/{row['id']}")


async def _wait_until_free(session: Session, nodes: set[str]) -> None:
    """Wait until `nodes` are free. Each first starts a new incarnation outside any cluster."""
    deadline = session.now() + FREE_TIMEOUT_S
    first = session.for_cluster("").api
    while missing := nodes - set((await get_summary(first))["available"]):
        if session.now() >= deadline:
            names = ", ".join(sorted(missing))
            raise Inconclusive(
                f"the cluster was removed, but {names} did not become available in time"
            )
        await session.sleep()
