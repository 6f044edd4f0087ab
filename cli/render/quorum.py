"""Output of `hvlab quorum`: the voters, the vote count and the failures that can be tolerated."""

from typing import Any

from cli.render.tables import Row, table, text
from cli.session import Renderables
from protocol.units import plural

PRESENT, ABSENT, LINE = "#", ".", "|"

WITNESS_KINDS = {
    "Disk": "disk witness",
    "FileShare": "file share witness",
    "Cloud": "cloud witness",
}
WITNESS_STATES = {
    "Held": "held",
    "Free": "free, not held",
    "Contending": "being acquired",
    "Other": "held by an unreachable node",
    "Unreachable": "unreachable",
    "Newer": "has a newer configuration",
    "Unknown": "not checked yet",
}


def quorum(data: Row) -> Renderables:
    """Render the output of `hvlab quorum show`."""
    if data.get("mode") is None:
        return ["No cluster has been formed, so there are no votes."]
    parts: list[Any] = [headline(data)]
    if data.get("forced"):
        parts.append("FORCED: this is safe only if no other node is running.")
    if data.get("pending"):
        parts.append("A configuration change is written but not yet committed.")
    rows = [_node(node) for node in data["nodes"]]
    if data.get("witness"):
        rows.append(_witness(data["witness"]))
    headings = ("voter", "kind", "state", ">votes", "counted")
    parts += [table("Votes", headings, rows), f"{bar(data)}  {data['outlook']}"]
    return parts


def headline(data: Row) -> str:
    if not data.get("known", True):
        return f"{data['mode']}: quorum is UNKNOWN without a leader"
    state = "quorum" if data["has_quorum"] else "NO QUORUM"
    return (
        f"{data['mode']}: {state}, {data['present']} of {plural(data['votes'], 'vote')} present, "
        f"{data['needed']} needed"
    )


def bar(data: Row) -> str:
    """Draw one character for each vote, with a line after the last vote needed for quorum."""
    marks = PRESENT * data["present"] + ABSENT * (data["votes"] - data["present"])
    return f"[{marks[: data['needed']]}{LINE}{marks[data['needed'] :]}]"


def _node(node: Row) -> list[str]:
    votes = str(node["votes"])
    if node["weight"] == 0:
        votes = "0 (weight 0)"
    state = "reachable" if node["counted"] and node["state"] == "Down" else node["state"]
    return [node["name"], "node", state, votes, _counted(node)]


def _witness(witness: Row) -> list[str]:
    return [
        witness["name"],
        WITNESS_KINDS.get(witness["kind"], text(witness["kind"])),
        witness_state(witness),
        str(witness["votes"]),
        _counted(witness),
    ]


def witness_state(witness: Row) -> str:
    state = WITNESS_STATES.get(witness["state"], text(witness["state"]))
    return f"{state} by {witness['holder']}" if witness.get("holder") else state


def _counted(voter: Row) -> str:
    return "yes" if voter["counted"] else "no"
