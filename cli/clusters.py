"""Clusters of a lab as a whole: formed of free nodes, with a decision where that needs one, and
removed.
"""

from collections.abc import Awaitable, Callable, Sequence
from typing import TypeVar

from cli.errors import Declined, Inconclusive
from cli.session import Data, Session

T = TypeVar("T")

VALIDATION_FAILED = "validation-failed"
REMOVED_WITHIN_S = 60.0
FREE_WITHIN_S = 20.0

PASSING = {"view-pending", "cluster-busy", "disk-busy", "files-remain"}
"""Refusals that go by themselves."""


async def form(
    session: Session, name: str, nodes: Sequence[str], force: bool = False, mode: str | None = None
) -> Session:
    """A session with the new cluster; without `nodes` it is formed of all that are free, and
    without `mode` the votes count as fits them.
    """
    named = list(nodes) or (await session.api.get("/status"))["available"]
    body: Data = {"name": name, "nodes": named} | ({"mode": mode} if mode else {})
    await session.api.post("/clusters", {**body, "force": True} if force else body)
    return session.at(name)


async def join(session: Session, node: str, force: bool = False) -> Data:
    """The status of the cluster with the node in it."""
    body: Data = {"node": node}
    status: Data = await session.api.post("/nodes", {**body, "force": True} if force else body)
    return status


async def decided(session: Session, ask: Callable[[bool], Awaitable[T]], force: bool) -> T:
    """What comes of `ask(force)`. Where the last validation has failed a person is asked whether to
    go on; a script must have said so.
    """
    try:
        return await ask(force)
    except Declined as exc:
        if exc.code != VALIDATION_FAILED or session.call.as_json or not session.aloud.is_terminal:
            raise
        session.aloud.print(str(exc), markup=False, highlight=False, soft_wrap=True)
        answer = await session.typed("Go on all the same? [y/N] ", lambda typed: [])
        if answer is None or answer.strip().lower() not in ("y", "yes"):
            raise
        return await ask(True)


def not_validated(cluster: Data, only: str | None = None) -> str:
    """A warning about nodes that nobody has validated before they came in; empty without any."""
    nodes = [
        node["name"]
        for node in cluster["nodes"]
        if node["validation"] is None and only in (None, node["name"])
    ]
    if not nodes:
        return ""
    names = ", ".join(nodes)
    return f"Never validated before they were taken in: {names}. hvlab validate tests all members."


async def remove(session: Session) -> Data:
    """Remove the cluster once all that keeps it is let go: its witness, its volumes, its disks. One
    that has groups is left as it is. Ends when the nodes are free.
    """
    api, give_up_at = session.api, session.now() + REMOVED_WITHIN_S
    nodes = {row["name"] for row in await api.get("/nodes") if row["connected"]}
    while True:
        try:
            removed: Data = await api.delete("/cluster")
            break
        except Declined as exc:
            if session.now() >= give_up_at or not await _gave_way(session, exc.code):
                raise
        await session.rest()
    await _until_free(session, nodes)
    return {**removed, "free": sorted(nodes)}


async def _gave_way(session: Session, code: str) -> bool:
    """Do something about what keeps the cluster; False if that is somebody's own business."""
    try:
        match code:
            case "witness-remains":
                await session.api.put("/quorum", {"mode": "NodeMajority"})
            case "disks-remain":
                await _let_disks_go(session)
            case _:
                return code in PASSING
    except Declined as exc:
        return exc.code in PASSING
    return True


async def _let_disks_go(session: Session) -> None:
    for row in await session.api.get("/disks"):
        if row["volume"]:
            await session.api.delete(f"/volumes/{row['volume']}")
        elif row["clustered"] and row["state"] in ("Online", "Offline"):
            await session.api.delete(f"/disks/{row['id']}")


async def _until_free(session: Session, nodes: set[str]) -> None:
    """Each begins a new life first, which belongs to nobody."""
    give_up_at = session.now() + FREE_WITHIN_S
    first = session.at("").api
    while missing := nodes - set((await first.get("/status"))["available"]):
        if session.now() >= give_up_at:
            names = ", ".join(sorted(missing))
            raise Inconclusive(f"the cluster is removed, and {names} did not come back yet")
        await session.rest()
