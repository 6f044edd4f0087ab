"""The picture of the cluster: a wiring diagram with a row for each node.

Networks and shared volumes are its columns. Its size depends on the number of nodes, and not on the
number of VMs.
"""

import re
from collections import Counter, defaultdict
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, replace

from cli.render.quorum import WITNESS_KINDS
from console.live.faults import ActiveFault, Target, TargetKind
from console.live.markup import (
    BAD,
    BUSY,
    GOOD,
    IDLE,
    WARNING,
    Content,
    Data,
    Markup,
    badge,
    icon,
    note,
    symbol,
    tag,
)
from console.model.cells import CUT_OFF, shown_state, vm_state
from console.model.labels import witness_name
from console.model.state import ClusterState
from protocol.api.attempts import Attempt
from protocol.api.groups import GroupInStatus
from protocol.api.nodes import Node
from protocol.units import plural
from protocol.vm_files import on_drive_c

VM_CHIPS_MAX = 6
COMPACT_CHIPS_MAX = 2
COMPACT_NODES = 6
"""A cluster with more nodes is drawn with lower rows."""

SILENT_S = 3.0
NO_CLUSTER_TRAFFIC = 0

NODE_TONES = {"Up": GOOD, "Down": BAD, "Paused": WARNING, "Joining": BUSY}
NODE_TONES |= {"Isolated": WARNING, "Quarantined": BAD, CUT_OFF: WARNING}
NETWORK_TONES = {"Up": GOOD, "Down": BAD, "Partitioned": WARNING}
INTERFACE_TONES = {"Up": GOOD, "Failed": BAD, "Unreachable": WARNING}
VM_TONES = {"Online": GOOD, "Offline": IDLE, "Failed": BAD, "Unknown": WARNING}
VM_TONES |= {"Unmonitored": WARNING, "Paused-Critical": BAD, "Paused": WARNING, "Saved": IDLE}
VM_ORDER = (BAD, WARNING, BUSY, GOOD, IDLE)
ACCESS_TONES = {"direct": GOOD, "redirected": WARNING, "queued": BUSY, "offline": BAD}
WITNESS_TONES = {"Held": GOOD, "Free": IDLE, "Contending": BUSY, "Unreachable": BAD}
MODES = {
    "NodeMajority": "Node Majority",
    "NodeAndDiskMajority": "Node and Disk Majority",
    "NodeAndFileShareMajority": "Node and File Share Majority",
    "DiskOnly": "Disk Only",
}


@dataclass(frozen=True, slots=True)
class PictureData:
    """What the picture shows, as the API returns it. `attempts` are the running migrations."""

    status: Data
    nodes: Sequence[Node]
    networks: Sequence[Data]
    quorum: Data
    volumes: Sequence[Data] = ()
    disks: Sequence[Data] = ()
    attempts: Sequence[Attempt] = ()
    faults: Sequence[ActiveFault] = ()
    san_networks: Sequence[str] = ()
    is_stale: bool = False
    is_answering: bool = True
    """Whether a coordinator answers. If so, the heartbeats are current even without quorum."""

    @property
    def lacks_quorum(self) -> bool:
        return not self.quorum["has_quorum"]


def natural_order(name: str) -> list[str]:
    """Return a sort key by which node2 precedes node10."""
    return [part.zfill(20) if part.isdigit() else part for part in re.split(r"([0-9]+)", name)]


def render(scene: PictureData) -> Markup:
    if not scene.nodes:
        return note("There is no cluster yet. Its nodes appear here once it has been created.")
    scene = replace(scene, nodes=sorted(scene.nodes, key=lambda node: natural_order(node["name"])))
    density = ".compact" if len(scene.nodes) > COMPACT_NODES else ""
    age = ".no-quorum" if scene.lacks_quorum and scene.is_answering else ".stale" * scene.is_stale
    return tag(
        f"div.picture{density}{age}",
        tag("div.cards", _quorum(scene), _witness(scene), _coordinators(scene)),
        tag("div.scroll", _diagram(scene), _legend(scene)),
    )


def _button(
    scene: PictureData, style: str, target: Target, label: str, *content: Content
) -> Markup:
    """Return a control that opens the target's menu."""
    has_fault = any(fault.target == target for fault in scene.faults)
    label += ", has an injected fault" if has_fault else ""
    return tag(
        f"button.{style}{'.faulty' if has_fault else ''}",
        content,
        icon("bolt") if has_fault else None,
        type="button",
        title=label,
        aria_label=label,
        aria_haspopup="menu",
        data_menu=f"{target.kind.value}/{target.name}",
    )


# ---- Quorum and coordinators


def _quorum(scene: PictureData) -> Markup:
    quorum, witness = scene.quorum, scene.quorum["witness"]
    voters = [voter for voter in (*quorum["nodes"], witness) if voter and voter["votes"]]
    votes = (
        tag(
            f"span.vote{'.square' if voter is witness else ''}",
            symbol(GOOD if voter["counted"] else BAD),
            tag("span.muted", "witness") if voter is witness else None,
            title=f"{witness_name(voter) if voter is witness else voter['name']}: vote "
            f"{'present' if voter['counted'] else 'missing'}",
        )
        for voter in sorted(
            voters, key=lambda voter: (voter is witness, natural_order(voter["name"]))
        )
    )
    mode = MODES.get(quorum["mode"], quorum["mode"])
    if witness and witness["kind"] == "Cloud":
        mode = "Cloud Witness"
    if not quorum.get("known", True):
        unknown = tag("div.line", badge(WARNING, "Quorum unknown"))
        return tag("div.card.grow", unknown, tag("div.muted", f"{mode}. {quorum['outlook']}"))
    state = "Forced quorum" if quorum["forced"] else "Quorum"
    return tag(
        "div.card.grow",
        tag(
            "div.line",
            badge(GOOD, state) if quorum["has_quorum"] else badge(BAD, "No quorum"),
            tag("b", f"{quorum['present']} of {plural(quorum['votes'], 'vote')}"),
            f"{quorum['needed']} needed",
            tag("span.votes", votes),
        ),
        tag("div.muted", f"{mode}. {quorum['outlook']}"),
        tag("div", _who_hears_whom(scene.nodes)) if scene.lacks_quorum else None,
    )


def _who_hears_whom(nodes: Sequence[Node]) -> str:
    """Name the sets of nodes that exchange heartbeats, and the running nodes that are in none."""
    names = [node["name"] for node in nodes]
    heard = {
        node["name"]: {node["name"], *(route["node"] for route in node["routes"] if route["up"])}
        for node in nodes
        if node["routes"] and node["state"] != "Down"
    }
    sides = dict.fromkeys(tuple(peer for peer in names if peer in side) for side in heard.values())
    whole = [
        side for side in sides if all(set(side) <= heard.get(member, set(side)) for member in side)
    ]
    parts = [
        f"{', '.join(side)} hear each other." if side[1:] else f"{side[0]} hears no other node."
        for side in whole
    ]
    parts += [
        f"{name} hears {', '.join(peer for peer in names if peer in side and peer != name)}."
        for name, side in heard.items()
        if side not in map(set, whole)
    ]
    named = {member for side in sides for member in side}
    waiting = [
        node["name"] for node in nodes if node["state"] == "Joining" and node["name"] not in named
    ]
    if waiting:
        parts.append(f"No heartbeats reported by {', '.join(waiting)}.")
    return " ".join(parts)


def _witness(scene: PictureData) -> Markup | None:
    witness = scene.quorum["witness"]
    if witness is None:
        return None
    kind = WITNESS_KINDS[witness["kind"]].capitalize()
    state = f"Held by {witness['holder']}" if witness["holder"] else witness["state"]
    return _button(
        scene,
        "card",
        Target(TargetKind.WITNESS),
        f"{kind} {witness_name(witness)}: {state}",
        tag("span.muted", kind),
        tag("b", witness_name(witness)),
        badge(WITNESS_TONES.get(witness["state"], WARNING), state),
    )


def _coordinators(scene: PictureData) -> list[Markup]:
    status = scene.status
    if not status["leader"] and not status["followers"]:
        return [tag("div.card", tag("span.muted", "Coordinator"), badge(WARNING, "No leader"))]
    leading = f"{'Last led' if scene.is_stale else 'Leads'} in term {status['term']}"
    roles = {status["leader"]: (WARNING if scene.is_stale else GOOD, leading)}
    roles |= {name: (IDLE, "Standby") for name in status["followers"] if name not in roles}
    for row in status.get("coordinators", ()):
        roles.setdefault(row["name"], (BAD if row["state"] == "Down" else WARNING, row["state"]))
    return [
        _button(
            scene,
            "card",
            Target(TargetKind.COORDINATOR, name),
            f"Coordinator {name}: {role}",
            tag("span.muted", "Coordinator"),
            None if name == "coordinator" else tag("b", name),
            badge(tone, role),
        )
        for name, (tone, role) in roles.items()
        if name
    ]


# ---- The diagram


def _diagram(scene: PictureData) -> Markup:
    vms: dict[str, list[GroupInStatus]] = defaultdict(list)
    cluster = ClusterState()
    cluster.set_status(dict(scene.status))
    for vm in (*cluster.groups.values(), *cluster.unclustered.values()):
        state = vm_state(cluster, vm["name"])
        state = "Unknown" if scene.lacks_quorum and state in ("Online", "Paused") else state
        vms[vm["owner"]].append({**vm, "state": state})
    head = tag(
        "tr",
        tag("th.corner", "Nodes and their virtual machines", scope="col"),
        (_network_head(scene, network) for network in scene.networks),
        _san_head(scene) if scene.disks else None,
        (_volume_head(scene, volume) for volume in scene.volumes),
    )
    rows = (
        tag(
            "tr",
            tag("th", _node(scene, node, vms[node["name"]]), scope="row"),
            (_interface(scene, node, network) for network in scene.networks),
            _disk_paths(scene, node) if scene.disks else None,
            (_access(scene, node, volume) for volume in scene.volumes),
        )
        for node in scene.nodes
    )
    return tag("table.diagram", tag("thead", head), tag("tbody", rows), aria_label="Cluster")


def _network_head(scene: PictureData, network: Data) -> Markup:
    name, state = network["name"], network["state"]
    is_used = network["role"] != NO_CLUSTER_TRAFFIC
    use = "CSV traffic" if network["csv"] else network["subnet"]
    other_use = "iSCSI" if name in scene.san_networks else "No cluster use"
    button = _button(
        scene,
        "bus-head",
        Target(TargetKind.NETWORK, network=name),
        f"Network {name}, {network['subnet']}: {state if is_used else 'no cluster traffic'}",
        tag("b", name),
        tag("span.muted", use),
        badge(NETWORK_TONES.get(state, IDLE), state) if is_used else badge(IDLE, other_use),
    )
    return tag("th", button, scope="col")


def _san_head(scene: PictureData) -> Markup:
    clustered = [disk for disk in scene.disks if disk["clustered"]]
    online = sum(disk["state"] == "Online" for disk in clustered)
    tone, state = GOOD if online == len(clustered) else WARNING, f"{online}/{len(clustered)} online"
    detail = f"{online} of {plural(len(clustered), 'clustered disk')} online"
    if scene.lacks_quorum:
        tone, state, detail = WARNING, "Unknown", "the disks' states are unknown without quorum"
    button = _button(
        scene,
        "bus-head.storage",
        Target(TargetKind.SAN),
        f"SAN: {detail}",
        tag("b", "SAN"),
        tag("span.muted", plural(len(scene.disks), "disk")),
        badge(tone, state) if clustered else None,
    )
    return tag("th", button, scope="col")


def _is_owner_lost(scene: PictureData, volume: Data) -> bool:
    """Return whether the volume's recorded state is out of date, as its owner cannot serve it."""
    owner = next((node for node in scene.nodes if node["name"] == volume["owner"]), None)
    return owner is not None and (scene.lacks_quorum or owner["state"] == "Down")


def _volume_head(scene: PictureData, volume: Data) -> Markup:
    tone, state = ACCESS_TONES.get(volume["state"], WARNING), volume["state"].capitalize()
    if _is_owner_lost(scene, volume):
        tone, state = BAD, "No quorum" if scene.lacks_quorum else "Not served"
    content = (
        tag("b", volume["name"]),
        tag("span.muted", f"owner {volume['owner']}" if volume["owner"] else "no owner"),
        badge(tone, state),
    )
    return tag(
        "th", tag("div.bus-head.storage", content, title=on_drive_c(volume["path"])), scope="col"
    )


def _node(scene: PictureData, node: Node, vms: Sequence[GroupInStatus]) -> Markup:
    name, state = node["name"], "Draining" if node["draining"] else shown_state(node)
    tone, facts = NODE_TONES.get(state, BUSY), [plural(node["votes"], "vote")]
    if node["stopped"]:
        facts.append("service stopped")
    elif state == CUT_OFF:
        facts.append("cannot join")
    elif not node["connected"]:
        is_waiting = scene.lacks_quorum and state == "Joining"
        facts.append("waits for quorum" if is_waiting else "not connected")
    elif (node["silent_s"] or 0) >= SILENT_S:
        facts.append(f"silent for {node['silent_s']:.0f} s")
    elif node["lease_s"] is None:
        facts.append("lease not reported yet")
    elif not node["lease_s"]:
        facts.append("no lease")
    elif len(scene.nodes) <= COMPACT_NODES:
        facts.append("has a lease")
    button = _button(
        scene,
        "node-head",
        Target(TargetKind.NODE, name),
        f"Node {name}: {state}, {', '.join(facts)}, {plural(len(vms), 'VM')}",
        tag("span.line", tag("b", name), badge(tone, state)),
        tag("span.muted", " · ".join(facts)),
    )
    return tag(f"div.node.{tone}", button, tag("div.vms", _vm_chips(scene, name, vms)))


def _vm_chips(scene: PictureData, node: str, vms: Sequence[GroupInStatus]) -> Content:
    """Return the node's migrations, and then its VMs or, if they are many, their counts."""
    moving = [
        attempt for attempt in scene.attempts if node in (attempt["source"], attempt["target"])
    ]
    names = {attempt["vm"] for attempt in moving}
    others = [vm for vm in vms if vm["name"] not in names]
    chips = [_migration_chip(attempt, node) for attempt in moving]
    if len(others) <= (COMPACT_CHIPS_MAX if len(scene.nodes) > COMPACT_NODES else VM_CHIPS_MAX):
        chips += [_chip(vm["state"], vm["name"], f"{vm['name']}: {vm['state']}") for vm in others]
        return chips or tag("span.muted", "no VMs")
    counts = Counter(vm["state"] for vm in others)
    for state in sorted(counts, key=lambda state: VM_ORDER.index(VM_TONES.get(state, BUSY))):
        some = [vm["name"] for vm in others if vm["state"] == state][: VM_CHIPS_MAX + 1]
        listed = ", ".join(some[:VM_CHIPS_MAX]) + (", …" if len(some) > VM_CHIPS_MAX else "")
        chips.append(_chip(state, f"{counts[state]:,} {state.lower()}", listed))
    return chips


def _chip(state: str, text: str, title: str) -> Markup:
    tone = VM_TONES.get(state, BUSY)
    return tag("span.chip", symbol(tone), tag("span", text), title=title, aria_label=title)


def _migration_chip(attempt: Attempt, node: str) -> Markup:
    is_source = attempt["source"] == node
    way = f"→ {attempt['target']}" if is_source else f"← {attempt['source']}"
    return tag(
        f"button.chip.moving{'' if is_source else '.arriving'}",
        tag("span", attempt["vm"]),
        way,
        type="button",
        title=f"Watch the migration of {attempt['vm']}",
        data_go=f"migration/{attempt['attempt']}",
    )


def _interface(scene: PictureData, node: Node, network: Data) -> Markup:
    name, on = node["name"], network["name"]
    bus = f"td.bus{_migration_flow(scene, name, on)}"
    interface = next((row for row in network["interfaces"] if row["node"] == name), None)
    if interface is None and on not in node["addresses"] and node["connected"]:
        return tag(bus)
    routes = [route for route in node["routes"] if route["network"] == on]
    if interface is None or not routes or node["state"] == "Down":
        is_unused = network["role"] == NO_CLUSTER_TRAFFIC or len(scene.nodes) == 1
        tone, text = IDLE, ""
        detail = "carries no heartbeats" if is_unused else "no heartbeats reported"
    else:
        lost = [route["node"] for route in routes if not route["up"]]
        heard = len(routes) - len(lost)
        tone = GOOD if scene.lacks_quorum else INTERFACE_TONES.get(interface["state"], IDLE)
        tone = (WARNING if heard else BAD) if lost and tone == GOOD else tone
        text = f"{heard}/{len(routes)}"
        detail = "" if scene.lacks_quorum else f"{interface['state']}, "
        detail += f"heartbeats with {heard} of {plural(len(routes), 'node')}"
        detail += f", none with {', '.join(lost)}" if lost else ""
    is_beating = tone == GOOD and (not node["connected"] or (node["silent_s"] or 0) < SILENT_S)
    sign = icon("favorite") if is_beating else symbol(tone)
    address = f" ({interface['address']})" if interface else ""
    label = f"{name} on {on}{address}: {detail}"
    target = Target(TargetKind.INTERFACE, name, on)
    return tag(bus, _button(scene, f"tap.{tone}", target, label, sign, text))


def _migration_flow(scene: PictureData, node: str, network: str) -> str:
    """Return the classes of the halves of this row's network line that a migration uses."""
    order = {each["name"]: row for row, each in enumerate(scene.nodes)}
    classes = set()
    for attempt in scene.attempts:
        source, target = attempt["source"], attempt["target"] or ""
        if attempt["network"] == network and source in order and target in order:
            top, bottom = sorted((order[source], order[target]))
            classes |= {".flow-above"} if top < order[node] <= bottom else set()
            classes |= {".flow-below"} if top <= order[node] < bottom else set()
    return "".join(sorted(classes))


def _disk_paths(scene: PictureData, node: Node) -> Markup:
    name = node["name"]
    paths = [path for disk in scene.disks for path in disk["paths"] if path["node"] == name]
    if paths:
        up, total = min(path["up"] for path in paths), max(path["of"] for path in paths)
        tone, text = GOOD if up == total else WARNING if up else BAD, f"{up}/{total}"
        detail = f"{up} of {plural(total, 'path')} up"
    else:
        tone, text, detail = IDLE, "", "none reported"
    target, label = Target(TargetKind.DISK_PATH, name), f"Disk paths of {name}: {detail}"
    return tag("td.bus.storage", _button(scene, f"tap.{tone}", target, label, symbol(tone), text))


def _access(scene: PictureData, node: Node, volume: Data) -> Markup:
    name = node["name"]
    node_access: Mapping[str, str] = next(
        (row for row in volume["nodes"] if row["node"] == name), {}
    )
    access = "" if scene.lacks_quorum else node_access.get("access", "")
    tone, remark = ACCESS_TONES.get(access, IDLE), ""
    detail = f"{name} on {volume['name']}: {f'{access} I/O' if access else 'no access reported'}"
    if access == "redirected" and volume["owner"] not in (None, name):
        detail += f" through {volume['owner']}"
        remark = f"via {volume['owner']}"
    elif access and volume["owner"] == name:
        remark = "owner"
    detail += f". {node_access['reason']}" if node_access.get("reason") else ""
    text = tag("span", access, tag("small", remark) if remark else None) if access else None
    tap = tag(f"span.tap.{tone}{'.tall' if remark else ''}", symbol(tone), text, title=detail)
    return tag("td.bus.storage", tap)


def _legend(scene: PictureData) -> Markup:
    items: list[Content] = [
        (icon("favorite"), " 3/3 heartbeats with 3 of 3 other nodes"),
        (symbol(GOOD), " 2/2 paths to the SAN") if scene.disks else None,
        (tag("span.flow-key"), " live migration"),
        (icon("bolt"), " injected fault"),
    ]
    return tag("div.legend", (tag("span", item) for item in items if item))
