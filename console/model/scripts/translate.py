"""Translates one API request into commands, and says what it could not translate."""

from typing import Any

from cli.paths import path
from console.model.scripts import clusters, vms
from console.model.scripts.lines import SHELLS, Line, Request
from console.model.state import ClusterState

UNTRANSLATED = "The console knows no command for"


def subject(request: Request) -> str | None:
    """Return the path of the object whose row `translate` needs, if it needs one."""
    match request.segments:
        case ["vms" | "volumes" | "attempts" as kind, name, *_]:
            return path(kind, name)
    return None


def translate(request: Request, state: ClusterState, row: Any) -> list[Line]:
    """Return commands or a remark for each shell. Raises ValueError for an invalid size.

    `row` is the response for the request's `subject`, whose type depends on the path.
    """
    if request.segments[0] in ("vms", "vhds"):
        lines = list(vms.lines(request, state, row))
    else:
        lines = list(clusters.lines(request, state, row))
    unread = [key for key, value in request.body.items() if value and key not in request.read]
    for shell in SHELLS:
        if not any(line.shell == shell for line in lines):
            lines.append(Line(shell, f"{UNTRANSLATED} {request.method} {request.path}.", True))
        elif unread:
            lines.append(Line(shell, f"{UNTRANSLATED} {', '.join(unread)}.", True))
    return lines
