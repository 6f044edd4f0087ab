"""Which cluster of the lab a cmdlet is about: -Cluster says so, or what comes from the pipeline."""

from collections.abc import Mapping, Sequence
from typing import Any

from cli.powershell.cmdlets import Outside
from cli.powershell.operators import like
from cli.powershell.values import Failure, Record
from cli.session import Session

HERE = ""
"""The cluster of the session."""


async def chosen(outside: Outside, given: Mapping[str, Any], received: Sequence[Any]) -> str:
    """The name of another cluster than that of the session, or `HERE`."""
    for item in received:
        if isinstance(item, Record) and item.cluster:
            return item.cluster
    wanted = given.get("Cluster")
    return HERE if wanted is None else (await fitting(outside.session, wanted))[0]


async def fitting(session: Session, wanted: str) -> list[str]:
    """The clusters that `wanted` names, `HERE` for that of the session; Failure without any."""
    if wanted == ".":
        return [HERE]
    here = (await session.api.get("/status"))["cluster"]
    names = [row["name"] for row in await session.api.get("/clusters")]
    found = [HERE if name == here else name for name in names if like(name, wanted)]
    if not names:
        raise Failure("no cluster is formed here yet")
    if not found:
        known = ", ".join(map(repr, names))
        raise Failure(f"there is no cluster {wanted!r} here, but {known}")
    return found
