"""The menu of each kind of object, under the labels of Failover Cluster Manager.

An entry is disabled only where the status shows that it makes no sense. Whether an action is
allowed is the coordinator's decision, and its refusal is shown to the user.
"""

from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace

from cli.paths import path
from console.model.cells import shown_state
from console.model.checkpoints import checkpoint
from console.model.entries import Entry, request
from console.model.state import ClusterState, Data
from console.model.targets import Target

INSTALLATIONS, DISKS, VOLUMES = "/installations", "/disks", "/volumes"

LIVE_MIGRATE = "Live migrate virtual machine to another node"
NOT_RUNNING = "The virtual machine is not running."
NOT_OFF = "Turn the virtual machine off first."
MIGRATING = "The virtual machine is being migrated."
NO_OTHER_NODE = "No other node is Up."

CONFIGURE_SERVICE = Entry("Configure a Service or Application...", "make-ha", icon="verified_user")
VALIDATE_CLUSTER = Entry("Validate This Cluster...", "validate", (True,), "fact_check")
ENABLE_CSV = Entry("Enable Cluster Shared Volumes...", "enable-csv", icon="folder_shared")
ADD_NODE = Entry("Add Node...", "add-node", icon="add")
CONFIGURE_QUORUM = Entry("Configure Cluster Quorum Settings...", "quorum", icon="how_to_vote")
START_CLUSTER = request("Start Cluster", "POST", "/cluster/start", icon="play_circle")
SHUT_DOWN_CLUSTER = request(
    "Shut Down Cluster",
    "POST",
    "/cluster/stop",
    icon="stop_circle",
    ask="All virtual machines go offline, and the cluster service stops on every node.",
)


def _row(state: ClusterState, api_path: str, key: str, value: str) -> Data | None:
    return next((row for row in state.details.get(api_path, ()) if row[key] == value), None)


def _per_node(
    state: ClusterState, owner: str | None, label: str, make: Callable[[str, str], Entry]
) -> tuple[Entry, ...]:
    """Return an entry for each node but `owner`, disabled unless the node is Up."""
    others = [row for name, row in state.nodes.items() if name != owner]
    return tuple(
        replace(
            make(f"{number} - {label} {row['name']}", row["name"]),
            disabled="" if row["state"] == "Up" else f"{row['name']} is {row['state']}.",
        )
        for number, row in enumerate(others, start=1)
    )


def _submenu(label: str, icon: str, children: tuple[Entry, ...], disabled: str = "") -> Entry:
    none_enabled = all(child.disabled for child in children)
    reason = disabled or (NO_OTHER_NODE if none_enabled else "")
    return Entry(label, icon=icon, children=children, disabled=reason)


def root(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield Entry("Validate a Configuration...", "validate", (False,), "fact_check")
    yield Entry("Create a Cluster...", "create-cluster", icon="add_circle_outline")
    yield Entry("Manage a Cluster...", "manage-cluster", icon="lan", changes=False)


def server(state: ClusterState, target: Target) -> Iterator[Entry]:
    """A connected server, whether or not it is in a cluster. The entries are those of sconfig."""
    row = _row(state, INSTALLATIONS, "node", target.name)
    if row is None:
        return
    where = path("nodes", target.name, "installation")
    if not row["failover_clustering"]:
        body = {"failover_clustering": True}
        yield request("Install Failover Clustering feature", "PATCH", where, body, icon="download")
    else:
        yield request(
            "Remove Failover Clustering feature",
            "PATCH",
            where,
            {"failover_clustering": False},
            icon="delete",
            disabled="The server is a node of the cluster." if row["member"] else "",
            ask=f"{target.name} cannot join a cluster without the feature. Remove it?",
        )
    yield Entry("Configure Remote Management...", "remote-management", (target.name,), "tune")


def cluster(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield CONFIGURE_SERVICE
    yield VALIDATE_CLUSTER
    yield Entry("View Validation Report", "validation-report", icon="description", changes=False)
    if not state.has_shared_volumes:
        yield ENABLE_CSV
    yield replace(ADD_NODE, divider=True)
    has_quorum = "The cluster has quorum." if state.has_quorum else ""
    more = (
        CONFIGURE_QUORUM,
        START_CLUSTER if state.is_stopped else SHUT_DOWN_CLUSTER,
        Entry("Force Cluster Start...", "force-quorum", icon="bolt", disabled=has_quorum),
        Entry("Destroy Cluster...", "destroy-cluster", icon="delete_forever", divider=True),
    )
    yield Entry("More Actions", icon="more_horiz", children=more)
    yield Entry("Properties", "cluster-properties", icon="tune", changes=False, divider=True)


def services(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield CONFIGURE_SERVICE
    yield Entry("New virtual machine...", "new-vm", ("",), "add_to_queue")


def vm(state: ClusterState, target: Target) -> Iterator[Entry]:
    name, row = target.name, state.vm(target.name)
    if row is None:
        return
    is_off, is_saved = row["state"] == "Offline", name in state.saved
    busy = MIGRATING if name in state.migrating else ""
    unless_running = busy or ("" if row["state"] == "Online" else NOT_RUNNING)
    is_on = "" if row["state"] in ("Offline", "Failed") else "The virtual machine is on."
    yield request("Start", "POST", path("vms", name, "start"), icon="play_arrow", disabled=is_on)
    yield request(
        "Turn off",
        "POST",
        path("vms", name, "stop"),
        icon="power_settings_new",
        disabled=busy or (NOT_RUNNING if is_off else ""),
        ask=f"Turning {name} off is like cutting its power: the contents of its memory are lost.",
    )
    is_paused = name in state.paused
    yield request(
        "Shut down",
        "POST",
        path("vms", name, "shut-down"),
        icon="mode_standby",
        disabled=unless_running or ("Resume the virtual machine first." if is_paused else ""),
        ask=f"The guest of {name} shuts down. If it still runs after a minute, it is turned off.",
    )
    yield request("Save", "POST", path("vms", name, "save"), icon="save", disabled=unless_running)
    label, icon = ("Resume", "play_circle") if is_paused else ("Pause", "pause")
    yield request(
        label, "POST", path("vms", name, label.lower()), icon=icon, disabled=unless_running
    )
    yield Entry("Take checkpoint...", "take-checkpoint", (name,), "add_a_photo", busy)
    if is_saved and is_off:
        yield request(
            "Delete saved state",
            "POST",
            path("vms", name, "discard-state"),
            icon="delete_sweep",
            ask=f"The saved memory of {name} is lost, and it boots again at its next start.",
        )
    if name in state.groups:
        yield from _moves(state, name, row["owner"], unless_running, busy)
    else:
        yield Entry("Make highly available...", "make-ha", (name,), "verified_user", divider=True)
    yield Entry("Settings...", "vm-settings", (name,), "settings", changes=False, divider=True)
    yield Entry("Network adapters...", "vm-adapters", (name,), "lan", changes=False)
    more = [
        Entry("Move virtual machine storage...", "move-storage", (name,), "drive_file_move"),
        Entry(
            "Move with storage to another node...",
            "move-with-storage",
            (name,),
            "moving",
            unless_running,
        ),
        Entry("Rename...", "rename-vm", (name,), "edit"),
    ]
    if name in state.groups:
        more += _role_entries(name)
    ask = f"Delete {name}, with its virtual disks and all data on them? This cannot be undone."
    delete = request("Delete", "DELETE", path("vms", name), icon="delete", ask=ask, divider=True)
    more.append(replace(delete, disabled=is_on and NOT_OFF))
    yield Entry("More Actions", icon="more_horiz", children=tuple(more))
    if name in state.groups:
        yield Entry("Properties", "vm-properties", (name,), "tune", changes=False)


def _moves(
    state: ClusterState, name: str, owner: str, unless_running: str, busy: str
) -> Iterator[Entry]:
    def live(label: str, node: str) -> Entry:
        return Entry(label, "migrate", (name, node))

    def move(kind: str, ask: str = "") -> Callable[[str, str], Entry]:
        where = path("groups", name, "move")
        return lambda label, node: request(
            label, "POST", where, {"to": node, "type": kind}, ask=ask
        )

    nodes = _per_node(state, owner, "Live migrate to node", live)
    if any(not entry.disabled for entry in nodes):
        nodes += (Entry("Choose node and rate limit...", "migrate-dialog", (name,), divider=True),)
    yield replace(_submenu(LIVE_MIGRATE, "swap_horiz", nodes, unless_running), divider=True)
    if busy:
        attempt = Target("migration", str(state.migrating[name]["attempt"]))
        for entry in migration(state, attempt):
            yield replace(entry, label="Cancel in progress live migration")
    nodes = _per_node(state, owner, "Quick migrate to node", move("Quick"))
    label = "Quick migrate virtual machine to another node"
    yield _submenu(label, "fast_forward", nodes, unless_running)
    is_off = state.groups[name]["state"] == "Offline"
    ask = "" if is_off else f"{name} is turned off and boots on the other node. Its memory is lost."
    nodes = _per_node(state, owner, "Move to node", move("TurnOff", ask))
    yield _submenu("Move virtual machine to another node", "east", nodes, busy)


def _role_entries(name: str) -> Iterator[Entry]:
    yield request(
        "Simulate failure of this resource",
        "POST",
        "/resources/Virtual%20Machine%20" + path(name, "fail").removeprefix("/"),
        icon="report_problem",
        ask=f"{name} fails as if it had crashed. The cluster then restarts it or fails it over.",
    )
    yield request(
        "Remove from the cluster",
        "POST",
        path("vms", name, "remove-role"),
        icon="remove_moderator",
        ask=f"{name} is kept, but no longer migrates or fails over, and loses its group settings.",
    )


def migration(state: ClusterState, target: Target) -> Iterator[Entry]:
    is_active = any(str(row["attempt"]) == target.name for row in state.migrating.values())
    record = state.attempts.get(int(target.name)) if is_active else None
    if is_active and (record is None or record["decision"] == "open"):
        yield request("Cancel", "POST", path("attempts", target.name, "cancel"), icon="close")


def nodes(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield ADD_NODE


def node(state: ClusterState, target: Target) -> Iterator[Entry]:
    name, row = target.name, state.nodes.get(target.name)
    if row is None:
        return
    shown, pause = row["state"], path("nodes", name, "pause")
    unless_up = "" if shown == "Up" else f"{name} is {shown}."
    unless_member = "" if shown == "Paused" else unless_up
    yield Entry("New virtual machine...", "new-vm", (name,), "add_to_queue", unless_up)
    yield Entry("Virtual Switch Manager...", "node-switches", (name,), "lan", changes=False)
    yield Entry("Hyper-V Settings...", "host-settings", (name,), "settings", changes=False)
    yield request("Pause", "POST", pause, icon="pause", disabled=unless_up, divider=True)
    body: Data = {"drain": True}
    yield request("Pause and drain", "POST", pause, body, icon="logout", disabled=unless_member)
    not_paused = "" if shown == "Paused" else f"{name} is not paused."
    resume = path("nodes", name, "resume")
    yield request("Resume", "POST", resume, icon="play_arrow", disabled=not_paused)
    label, body = "Resume and fail back", {"failback": "Immediate"}
    yield request(label, "POST", resume, body, icon="login", disabled=not_paused)
    is_quarantined = shown_state(row) == "Quarantined"
    more = (
        request(
            "Clear Quarantine" if is_quarantined else "Start Cluster Service",
            "POST",
            path("nodes", name, "clear-quarantine" if is_quarantined else "start"),
            icon="play_circle",
            disabled="" if shown == "Down" or is_quarantined else "The cluster service is running.",
        ),
        request(
            "Stop Cluster Service",
            "POST",
            path("nodes", name, "stop"),
            icon="stop_circle",
            disabled=unless_member,
            ask=f"The virtual machines of {name} move to other nodes, and it stops voting.",
        ),
        request(
            "Evict",
            "DELETE",
            path("nodes", name),
            icon="delete",
            ask=f"Evict {name}? It is no longer a node of cluster {state.cluster}.",
            divider=True,
        ),
    )
    yield Entry("More Actions", icon="more_horiz", children=more, divider=True)


def volumes(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield Entry("Add storage", "add-storage", icon="add")
    yield Entry("Rename the root folder...", "rename-volumes-root", icon="edit")


def volume(state: ClusterState, target: Target) -> Iterator[Entry]:
    name, row = target.name, state.volumes.get(target.name)
    if row is None:
        return

    def move(label: str, to: str) -> Entry:
        return request(label, "POST", path("volumes", name, "move"), {"to": to})

    targets = _per_node(state, row["owner"], "Move to node", move)
    yield _submenu("Move this shared volume to another node", "east", targets)
    # A volume is also redirected when nodes lose their paths; only the details tell which it is.
    details = _row(state, VOLUMES, "name", name) or {"redirected": row["state"] == "redirected"}
    is_on, where = details["redirected"], path("volumes", name, "redirect")
    label = f"Turn {'off' if is_on else 'on'} redirected access"
    yield request(label, "POST", where, {"on": not is_on}, icon="alt_route")
    is_on = row["state"] == "maintenance"
    yield request(
        f"Turn {'off' if is_on else 'on'} maintenance",
        "POST",
        path("volumes", name, "maintenance"),
        {"on": not is_on},
        icon="build",
        ask="" if is_on else f"Virtual machines cannot use their files on {name} meanwhile.",
    )
    yield Entry("Rename...", "rename-volume", (name,), "edit", divider=True)
    yield request(
        "Remove from Cluster Shared Volumes",
        "DELETE",
        path("volumes", name),
        icon="delete",
        ask=f"The disk of {name} returns to Available Storage, and the nodes no longer share it.",
    )


def storage(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield Entry("Add a disk", "add-disk", icon="add")


def disk(state: ClusterState, target: Target) -> Iterator[Entry]:
    name, row = target.name, _row(state, DISKS, "name", target.name)
    if row is None:
        return
    in_use = "" if row["role"] == "Available Storage" else f"The disk is in use: {row['role']}."

    def move(label: str, to: str) -> Entry:
        return request(label, "POST", path("disks", name, "owner"), {"to": to})

    targets = _per_node(state, row["owner"], "Move to node", move)
    yield _submenu("Move this disk to another node", "east", targets, in_use)
    is_on, where = row["maintenance"], path("disks", name, "maintenance")
    label = f"Turn {'off' if is_on else 'on'} maintenance"
    yield request(label, "POST", where, {"on": not is_on}, icon="build", disabled=in_use)
    ask = f"Remove {name} from the cluster? Its contents are kept."
    where = path("disks", name)
    yield request(
        "Remove from the cluster", "DELETE", where, icon="delete", disabled=in_use, ask=ask
    )


def networks(state: ClusterState, target: Target) -> Iterator[Entry]:
    yield Entry("Network for live migration...", "migration-networks", icon="tune", changes=False)


def network(state: ClusterState, target: Target) -> Iterator[Entry]:
    if target.name in state.networks:
        yield Entry("Properties", "network-properties", (target.name,), "tune", changes=False)


MENUS: Mapping[str, Callable[[ClusterState, Target], Iterator[Entry]]] = {
    menu.__name__: menu
    for menu in (
        *(root, server, cluster, services, vm, checkpoint, migration, nodes, node),
        *(volumes, volume, storage, disk, networks, network),
    )
}
"""The menus by kind of target."""
