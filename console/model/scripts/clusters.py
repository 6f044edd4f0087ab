"""The commands for a cluster and its groups, nodes, networks and storage."""

from collections.abc import Iterator

from cli.confirmation import QUORUM_PHRASE
from console.model.scripts.lines import (
    Code,
    Line,
    Request,
    assign,
    literal,
    on_off,
    ps,
    ps_remark,
    sh,
    sh_remark,
)
from console.model.state import ClusterState, Data
from protocol.advice import advise
from protocol.vm_files import on_drive_c

HOST_PARAMETERS = {
    "numa_spanning": "NumaSpanningEnabled",
    "enhanced_session_mode": "EnableEnhancedSessionMode",
    "storage_migrations_max": "MaximumStorageMigrations",
    "migrations_max": "MaximumVirtualMachineMigrations",
    "migration_performance": "VirtualMachineMigrationPerformanceOption",
    "migration_authentication": "VirtualMachineMigrationAuthenticationType",
    "migration_any_network": "UseAnyNetworkForMigration",
}
WITNESS_PARAMETERS = {
    "NodeMajority": "NoWitness",
    "NodeAndDiskMajority": "DiskWitness",
    "NodeAndFileShareMajority": "FileShareWitness",
    "DiskOnly": "DiskOnly",
}
ONLY_SCONFIG = "There is no command for this, only the menu of sconfig."


def lines(request: Request, state: ClusterState, row: Data) -> Iterator[Line]:
    match request.method, *request.segments:
        case "POST", "clusters":
            name, nodes, force = request["name"], request["nodes"], request["force"]
            yield ps("New-Cluster", Name=name, Node=nodes, Force=force)
            yield sh("cluster create", name, *nodes, force=force)
        case "DELETE", "cluster":
            yield ps("Remove-Cluster -Force")
            yield ps_remark("It also releases the witness and disks, which the console refuses.")
            yield sh("cluster remove", state.cluster, yes=True)
        case "POST", "cluster", "start" | "stop" as verb:
            yield ps(f"{verb.title()}-Cluster", Force=verb == "stop")
            yield sh(f"cluster {verb}")
        case "PATCH", "cluster", "properties":
            yield from assign(ps("Get-Cluster"), request.all())
            yield sh("cluster set", *(f"{key}={value}" for key, value in request.all().items()))
        case "POST", "validations":
            nodes, include = request["nodes"], request["include"] or None
            yield ps("Test-Cluster", Node=nodes, Include=include)
            yield sh("validate", *nodes, include=include)
        case "PUT", "quorum":
            yield from _quorum(request["mode"], request["witness"] or {})
        case "POST", "quorum", "force" if request["confirm"]:
            yield ps("Start-ClusterNode", Name=request["nodes"], ForceQuorum=True)
            yield sh("quorum force", *request["nodes"], confirm=QUORUM_PHRASE)
        case "POST", "groups", name, "move":
            to, kind = request["to"], request["type"]
            yield ps("Move-ClusterVirtualMachineRole", Name=name, Node=to, MigrationType=kind)
            yield sh("group move", name, to=to, type=kind)
        case "PATCH", "groups", name:
            settings = dict(request["settings"])
            words = {k: ",".join(v) if isinstance(v, list) else v for k, v in settings.items()}
            yield sh("group set", name, *(f"{key}={value}" for key, value in words.items()))
            if (owners := settings.pop("PreferredOwners", None)) is not None:
                yield ps("Set-ClusterOwnerNode", Group=name, Owners=owners)
            yield from assign(ps("Get-ClusterGroup", Name=name), settings)
        case "POST", "resources", name, "fail":
            yield ps("Test-ClusterResourceFailure", Name=name)
            yield sh("resource fail", name)
        case "POST", "attempts", _, "cancel":
            if row["vm"] in state.groups:
                yield ps("Move-ClusterVirtualMachineRole", Name=row["vm"], Cancel=True)
            else:
                yield ps_remark("There is no cmdlet for this. Ctrl-C cancels a running Move-VM.")
            yield sh("migrate", row["vm"], cancel=True)
        case "PATCH", "networks", name:
            values = {key.title().replace("_", ""): value for key, value in request.all().items()}
            yield from assign(ps("Get-ClusterNetwork", Name=name), values)
            yield sh("network set", name, **request.all())
        case "PUT", "migration-networks":
            order, exclude = request["order"], request["exclude"]
            lists = {"MigrationNetworkOrder": order, "MigrationExcludeNetworks": exclude}
            yield ps(
                "Get-ClusterResourceType 'Virtual Machine' | Set-ClusterParameter",
                Multiple={key: ";".join(names) for key, names in lists.items()},
            )
            if order:
                yield ps_remark("Unlike the dialog, this also allows networks that appear later.")
            yield sh("network order", *order, exclude=exclude, default=not order)
        case _, "nodes", *_:
            yield from _nodes(request)
        case _:
            yield from _storage(request, row)


def _quorum(mode: str, witness: Data) -> Iterator[Line]:
    where, account, endpoint = (witness.get(key) for key in ("path", "account", "endpoint"))
    if account is None:
        yield ps("Set-ClusterQuorum", **{WITNESS_PARAMETERS[mode]: where or True})
    else:
        start = "Set-ClusterQuorum -CloudWitness -AccessKey unused"
        yield ps(start, AccountName=account, Endpoint=endpoint)
    if name := witness.get("name"):
        yield ps_remark(f"It cannot name the witness, whose name may change from {name}.")
    cloud = {"cloud_account": account, "cloud_endpoint": endpoint}
    yield sh("quorum set", mode, witness=where, witness_name=name, **cloud)


def _nodes(request: Request) -> Iterator[Line]:
    match request.method, *request.segments[1:]:
        case ("POST",):
            yield ps("Add-ClusterNode", Name=request["node"], Force=request["force"])
            yield sh("node join", request["node"], force=request["force"])
        case "DELETE", node:
            yield ps("Remove-ClusterNode", Name=node, Force=True)
            yield sh("node evict", node, yes=True)
        case "POST", node, "pause":
            yield ps("Suspend-ClusterNode", Name=node, Drain=request["drain"])
            yield sh("node pause", node, drain=request["drain"])
        case "POST", node, "resume":
            yield ps("Resume-ClusterNode", Name=node, Failback=request["failback"])
            yield sh("node resume", node, failback=request["failback"])
        case "POST", node, "start" | "stop" as verb:
            yield ps(f"{verb.title()}-ClusterNode", Name=node)
            yield sh(f"node {verb}", node)
        case "POST", node, "clear-quarantine":
            yield ps("Start-ClusterNode", Name=node, ClearQuarantine=True)
            yield sh("node start", node, clear_quarantine=True)
        case "PATCH", node, "installation":
            if request["remote_management"]:
                yield ps_remark(ONLY_SCONFIG)
            else:
                change = "Install" if request["failover_clustering"] else "Uninstall"
                yield ps(f"{change}-WindowsFeature Failover-Clustering", ComputerName=node)
            yield sh_remark(ONLY_SCONFIG.replace("sconfig", advise("sconfig", node)))
        case "PATCH", node, "settings":
            yield from _host_settings(node, request.all())
        case "DELETE", node, "switches", name:
            yield ps("Remove-VMSwitch", Name=name, ComputerName=node, Force=True)
            yield sh("switch remove", node, name)
        case _, node, "switches", *names:
            yield from _switch(node, names[0] if names else None, request.all())


def _host_settings(node: str, values: Data) -> Iterator[Line]:
    yield sh("node set", node, **on_off(values))
    if (is_on := values.pop("migration_enabled", None)) is not None:
        yield ps(f"{'Enable' if is_on else 'Disable'}-VMMigration", ComputerName=node)
    if values.pop("migration_networks", None) is not None:
        yield ps_remark("The networks are not included: Add-VMMigrationNetwork adds one at a time.")
    if values.pop("memory_reserve_mb", None) is not None:
        yield ps_remark("The memory reserve is not included: Windows chooses its own.")
    if values.pop("logical_processors", None) is not None:
        yield ps_remark("The logical processors are not included: they are the host's hardware.")
    hours = values.pop("metering_interval_hours", None)
    given = {
        HOST_PARAMETERS[key]: literal(value) if isinstance(value, bool) else value
        for key, value in values.items()
    }
    if hours is not None:
        given["ResourceMeteringSaveInterval"] = Code(f"(New-TimeSpan -Hours {hours})")
    if given:
        yield ps("Set-VMHost", ComputerName=node, **given)


def _switch(node: str, old: str | None, values: Data) -> Iterator[Line]:
    name = values.pop("name", None)
    if old is None or values:
        yield sh(f"switch {'set' if old else 'create'}", node, old or name or "", **values)
        kind, network = values.get("type", None if old else "External"), values.get("net_adapter")
        if network == "" or (kind == "External" and not network):
            yield ps_remark("The cmdlet needs the network of an external switch: enter one.")
        else:
            yield ps(
                "Set-VMSwitch" if old else "New-VMSwitch",
                Name=old or name or "",
                ComputerName=node,
                SwitchType=None if kind == "External" else kind,
                NetAdapterName=network,
                Notes=values.get("notes"),
            )
    if old is not None and name is not None:
        yield ps("Rename-VMSwitch", Name=old, NewName=name, ComputerName=node)
        yield sh("switch rename", node, old, name)


def _storage(request: Request, row: Data) -> Iterator[Line]:
    match request.method, *request.segments:
        case "POST", "disks":
            yield ps("Add-ClusterDisk", Name=request["disk"])
            yield sh("disk add", request["disk"])
        case "DELETE", "disks", disk:
            yield ps("Remove-ClusterResource", Name=disk, Force=True)
            yield sh("disk remove", disk)
        case "POST", "disks", disk, "owner":
            yield ps_remark("No cmdlet moves a single disk of Available Storage.")
            yield sh("disk owner", disk, request["to"])
        case "POST", "disks", disk, "maintenance":
            yield ps(f"{'Suspend' if request['on'] else 'Resume'}-ClusterResource", Name=disk)
            yield sh_remark("There is no command for the maintenance of a disk that is no volume.")
        case "POST", "volumes":
            yield ps("Add-ClusterSharedVolume", Name=request["disk"])
            if request["force"]:
                yield ps_remark("It refuses a disk that has other data, and cannot format it.")
            yield sh("csv add", request["disk"], force=request["force"])
        case "DELETE", "volumes", name:
            yield ps("Remove-ClusterSharedVolume", Name=row["disk"])
            yield sh("csv remove", name)
        case "POST", "volumes", name, "move":
            yield ps("Move-ClusterSharedVolume", Name=row["disk"], Node=request["to"])
            yield sh("csv move", name, to=request["to"])
        case "POST", "volumes", name, "rename":
            yield ps("Rename-Item", LiteralPath=on_drive_c(row["path"]), NewName=request["name"])
            yield sh("csv rename", name, request["name"])
        case "POST", "volumes", name, "redirect" | "maintenance" as mode:
            if request["on"]:
                how = "RedirectedAccess" if mode == "redirect" else "Force"
                yield ps("Suspend-ClusterResource", Name=row["disk"], **{how: True})
            elif mode == "redirect" and row["maintenance"]:
                yield ps_remark("No cmdlet does this while the volume is in maintenance.")
            else:
                yield ps("Resume-ClusterResource", Name=row["disk"])
            yield sh(f"csv {mode}", name, "on" if request["on"] else "off")
