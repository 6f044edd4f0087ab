"""The start page, and the summary of a cluster."""

from collections import Counter
from collections.abc import Iterable, Iterator

from cli.render.quorum import WITNESS_STATES
from console.model import menus, targets
from console.model.cells import (
    BAD,
    GOOD,
    MUTED,
    WARN,
    Cell,
    Value,
    named,
    shown_state,
    state_cell,
    toned,
    vm_state,
    words,
)
from console.model.entries import relabel
from console.model.labels import witness_name
from console.model.panes import Facts, Links, Note, Pane, Row, Section, Table, Tile, Tiles
from console.model.state import ClusterState, Data
from console.model.targets import Target
from console.views.common import empty_text
from console.views.events import event_table
from protocol.event_ids import EventId
from protocol.units import plural

RECENT_EVENTS = 6


def root(state: ClusterState, target: Target) -> Pane:
    sections: list[Section] = []
    servers = state.details.get(menus.INSTALLATIONS, ())
    if lacking := sum(not row["failover_clustering"] for row in servers):
        text = (
            f"{plural(lacking, 'server lacks', 'servers lack')} the Failover Clustering feature, "
            "which every node needs. Right-click a server below to install it."
        )
        sections.append(Note(WARN, text))
    steps = (
        "To begin, validate the configuration of your servers, and then create a cluster from them."
    )
    sections += [
        Links("Management", steps, relabel(state, menus.root(state, target))),
        Table(
            "Clusters",
            ("Name", "Status", "Nodes"),
            state.details.get("/clusters", ()),
            lambda row: _cluster_row(state, row),
            empty_text(state, "/clusters", "No cluster has been created yet."),
        ),
        Table(
            "Servers",
            ("Name", "Edition", "Failover Clustering", "Remote Management"),
            servers,
            _server_row,
            empty_text(state, menus.INSTALLATIONS, "No server is connected."),
        ),
    ]
    subtitle = "Validate servers, create failover clusters, and manage them."
    return Pane("Failover Cluster Manager", subtitle, sections, ("/clusters", menus.INSTALLATIONS))


def _cluster_row(state: ClusterState, row: Data) -> Row:
    status = toned("Online", GOOD) if row["has_quorum"] else toned("No quorum", BAD)
    if row["has_quorum"] is None:
        status = toned("Unknown", MUTED)
    nodes = ", ".join(node["name"] for node in row["nodes"])
    target = targets.CLUSTER if row["name"] == state.cluster else None
    return Row(row["name"], (named("cluster", row["name"]), status, nodes), target)


def _server_row(row: Data) -> Row:
    feature = (
        toned("Installed", GOOD) if row["failover_clustering"] else toned("Not installed", WARN)
    )
    methods = ", ".join(name for name, is_on in row["remote_management"].items() if is_on)
    cells = (named("server", row["node"]), row["edition"], feature, methods or Cell("Off", MUTED))
    return Row(row["node"], cells, Target("server", row["node"]))


def summary(state: ClusterState, target: Target) -> Pane:
    configure = [menus.CONFIGURE_SERVICE, menus.VALIDATE_CLUSTER, menus.ADD_NODE]
    if not state.has_shared_volumes:
        configure.insert(2, menus.ENABLE_CSV)
    recent = [event for event in reversed(state.events) if _needs_attention(state, event)]
    sections: list[Section] = [
        Tiles(tuple(_tiles(state))),
        Facts("Cluster", tuple(_facts(state))),
        Links("Configure", "", relabel(state, configure)),
        event_table("Recent Cluster Events", recent[:RECENT_EVENTS], "None needs attention."),
    ]
    roles = plural(len(state.groups), state.label("service"))
    subtitle = f"{plural(len(state.nodes), 'node')}, {roles}"
    return Pane(f"Cluster {state.cluster}", subtitle, sections)


def _needs_attention(state: ClusterState, event: Data) -> bool:
    """A cluster is formed before it gets its witness, so that advice may have been followed."""
    if event["id"] == EventId.WITNESS_RECOMMENDED:
        return not state.status["quorum"]["witness"]
    return bool(event["level"] != "info")


def health(states: Iterable[str], normal: str) -> Cell:
    """Count the states that are not normal, the worst first, such as `2 failed, 1 saved`."""
    counts = Counter(states)
    if not counts:
        return Cell("None yet", MUTED, "remove")
    if counts.keys() == {normal}:
        return toned("All up" if normal == "Up" else "All online", GOOD)
    ranks = {BAD: 0, WARN: 1}
    others = [name for name in counts if name != normal]
    others.sort(key=lambda name: (ranks.get(state_cell(name).tone, 2), name))
    text = ", ".join(f"{counts[name]:,} {words(name).lower()}" for name in others)
    return state_cell(others[0], text)


def _tiles(state: ClusterState) -> Iterator[Tile]:
    for label, rows, normal, target in (
        ("Nodes", state.nodes, "Up", targets.NODES),
        ("Virtual machines", state.groups | state.unclustered, "Online", targets.SERVICES),
        ("Networks", state.networks, "Up", targets.NETWORKS),
        ("Shared volumes", state.volumes, "direct", targets.VOLUMES),
    ):
        if target != targets.VOLUMES or state.has_shared_volumes:
            is_vm = target == targets.SERVICES
            states = (vm_state(state, name) if is_vm else shown_state(rows[name]) for name in rows)
            yield Tile(label, f"{len(rows):,}", health(states, normal), target)


def _facts(state: ClusterState) -> Iterator[tuple[str, Value]]:
    status, quorum = state.status, state.status["quorum"]
    witness, mode = quorum["witness"], words(quorum["mode"] or "")
    if witness and witness["kind"] == "Cloud":
        mode = "Cloud Witness"
    yield "Quorum Configuration", f"{mode} ({witness_name(witness)})" if witness else mode
    votes = f"{quorum['present']} of {quorum['votes']} present, {quorum['needed']} needed"
    if not quorum.get("known", True):
        votes = "Unknown without a leader"
    yield "Votes", toned(votes, GOOD if quorum["has_quorum"] else BAD)
    if quorum["has_quorum"]:
        spare = quorum["may_fail"]
        text = f"Can lose {plural(spare, 'vote')}" if spare else "Cannot lose another vote"
        yield "Fault Tolerance", toned(text, GOOD if spare else WARN)
    if witness:
        text = words(WITNESS_STATES.get(witness["state"], witness["state"]))
        holder = f" by {witness['holder']}" if witness["state"] == "Held" else ""
        yield "Witness", state_cell(witness["state"], text + holder)
    leader = status["leader"]
    yield "Coordinator", f"{leader}, term {status['term']}" if leader else toned("No leader", BAD)
    if status["followers"]:
        yield "Standby Coordinators", ", ".join(status["followers"])
    if members := status.get("etcd_members"):
        yield "etcd Members", ", ".join(f"{row['name']} ({words(row['state'])})" for row in members)
    if release := state.identity.get("release"):
        level = f"{release['functional_level']} (Windows Server {release['title']})"
        yield "Functional Level", level
    yield "Networks", ", ".join(state.networks) or "None"
