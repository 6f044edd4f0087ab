"""The options of `hvlab shell`, and the choice of the node that a session runs on."""

from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Any

from cli.errors import CliError
from protocol.naming import same_name


@dataclass(frozen=True, slots=True)
class ShellOptions:
    """What to run: `command`, `file` with its `arguments`, or else standard input."""

    command: str | None = None
    file: str | None = None
    arguments: Sequence[str] = ()
    node: str | None = None
    accepted_gaps: Sequence[str] = ()
    only_check: bool = False
    """Read `file` for gaps, and do not run it."""


class UnknownNode(CliError):
    code = "unknown-node"


class NodeUnreachable(CliError):
    code = "node-unreachable"


def default_node(
    clusters: Sequence[Mapping[str, Any]], running: Sequence[str], cluster: str
) -> str:
    """Return the first running node of the cluster, or else of the lab, or else ""."""
    chosen = next((row for row in clusters if not cluster or same_name(row["name"], cluster)), None)
    members = [node["name"] for node in chosen["nodes"]] if chosen else []
    return str(next(iter([name for name in members if name in running] or running), ""))


def named_node(name: str, clusters: Sequence[Mapping[str, Any]], running: Sequence[str]) -> str:
    """Return the lab's spelling of the running node that --node names."""
    members = [node["name"] for row in clusters for node in row["nodes"]]
    known = list(dict.fromkeys([*running, *members]))
    spelling = next((candidate for candidate in known if same_name(candidate, name)), None)
    if spelling is None:
        raise UnknownNode(f"there is no node {name!r}: the lab has {', '.join(known) or 'none'}")
    if spelling not in running:
        raise NodeUnreachable(
            f"{spelling} does not answer: start it, or choose another with --node"
        )
    return str(spelling)
