"""Table helpers, and the output for cluster status, VMs, migration records and events."""

import shlex
from collections.abc import Iterable, Mapping, Sequence
from typing import TYPE_CHECKING, Any

import rich.box
import rich.table
import rich.text

from cli.render import disk_io
from cli.render.long_table import LongTable
from cli.session import Renderables
from protocol import migration_times
from protocol.migration_notes import SWITCHED_OVER, migration_notes
from protocol.names import PAGE_BYTES, Step
from protocol.naming import DEFAULT_WITNESS_NAME, escape_controls
from protocol.units import (
    MB,
    MIB,
    format_count,
    format_duration,
    format_ms,
    format_rate,
    format_size,
    plural,
)
from protocol.vm_files import on_drive_c
from protocol.vm_settings.adapter_list import describe_adapter
from protocol.vm_settings.setting import Kind, Value, VmSetting
from protocol.vm_settings.table import GENERATED_SETTINGS

if TYPE_CHECKING:
    from protocol.api.attempts import Attempt, MigrationInStatus, Round
    from protocol.api.groups import GroupInStatus
    from protocol.api.nodes import Node, NodeInStatus, NodeLine
    from protocol.api.vms import Vm, VmDisk, VmDrive


Row = Mapping[str, Any]

ROLES: Mapping[Any, str] = {0: "none", 1: "cluster", 3: "cluster and client"}
"""The network roles of Windows Server 2008 R2."""

LAID_OUT_ROWS_MAX = 1000
"""Rich needs about a second for this many rows."""


def table(title: str, headings: Sequence[str], rows: Iterable[Sequence[str]]) -> rich.table.Table:
    """Build a table. A heading that starts with `>` right-aligns its column."""
    rows = list(rows)
    if len(rows) > LAID_OUT_ROWS_MAX:
        return LongTable(title, headings, rows)
    result = rich.table.Table(
        title=title, title_justify="left", box=rich.box.SIMPLE_HEAD, padding=(0, 1, 0, 0)
    )
    for heading in headings:
        result.add_column(
            heading.removeprefix(">"),
            justify="right" if heading.startswith(">") else "left",
            overflow="fold",
        )
    for row in rows:
        result.add_row(*map(rich.text.Text, row))
    return result


REMARKS = {
    "paused": " (paused)",
    "paused_critical": " (paused, critical)",
    "saved": " (saved)",
    "powered_off": " (its guest powered off)",
}
"""What follows a VM's state, by the list of the status that names the VM."""


def text(value: Any) -> str:
    """Format a field: a list with commas, an empty value as a dash."""
    if value is None or value == "":
        return "-"
    if isinstance(value, list | tuple):
        names = (
            text(element.get("name") if isinstance(element, dict) else element) for element in value
        )
        return ", ".join(names) or "-"
    return str(value)


def texts(*values: object) -> list[str]:
    return [text(value) for value in values]


def status(data: Row) -> Renderables:
    """Render the output of `hvlab status`."""
    if not data.get("cluster"):
        available = text(data.get("available") or [])
        return [f"No cluster has been formed. Available nodes: {available}"]
    head = "\n".join(heading(data))
    parts: list[Any] = [head, nodes(data["nodes"]), networks(data["networks"])]
    remarks = {vm: remark for key, remark in REMARKS.items() for vm in data.get(key) or ()}
    if data["groups"]:
        parts.append(groups(data["groups"], remarks))
    if data.get("unclustered"):
        parts.append(_unclustered(data["unclustered"], remarks))
    if data.get("migrations"):
        parts.append(_migrations(data["migrations"]))
    if data.get("volumes"):
        rows = [
            [*_cells(volume, "name", "state", "owner"), on_drive_c(volume["path"])]
            for volume in data["volumes"]
        ]
        parts.append(table("Volumes", ("name", "state", "owner", "path"), rows))
    if data.get("available"):
        parts.append(f"Nodes in no cluster: {text(data['available'])}")
    return parts


def _unclustered(rows: "Iterable[GroupInStatus]", remarks: Mapping[str, str]) -> rich.table.Table:
    cells = [
        [text(row["name"]), text(row["state"]) + remarks.get(row["name"], ""), text(row["owner"])]
        for row in rows
    ]
    return table("VMs without a group", ("name", "state", "node"), cells)


def _migrations(rows: "Iterable[MigrationInStatus]") -> rich.table.Table:
    cells = [
        texts(row["attempt"], row["vm"], row["source"], row["target"], row["state"]) for row in rows
    ]
    return table("Migrations", (">attempt", "VM", "source", "target", "state"), cells)


def heading(data: Row) -> list[str]:
    """Return the status header: quorum, witness, leader, and anything that is blocked."""
    quorum = data["quorum"]
    state = "quorum" if quorum["has_quorum"] else "NO QUORUM"
    if data.get("state", "Running") != "Running":
        state = f"{data['state'].upper()} (hvlab cluster start starts it)"
    lines = [
        f"Cluster {data['cluster']}: {state}, {quorum['present']} of "
        f"{plural(quorum['votes'], 'vote')} ({quorum['needed']} needed, {quorum['mode']})"
    ]
    if not quorum.get("known", True) and data.get("state", "Running") == "Running":
        lines = [f"Cluster {data['cluster']}: quorum is UNKNOWN without a leader"]
    if witness := quorum.get("witness"):
        holder = f" by {witness['holder']}" if witness.get("holder") else ""
        is_unnamed = witness["name"] == DEFAULT_WITNESS_NAME
        title = witness.get("resource", "Witness") if is_unnamed else f"Witness {witness['name']}"
        lines.append(f"{title}: {witness['state']}{holder}")
    if quorum.get("forced"):
        lines.append("Quorum is FORCED: this is safe only if no other node is running.")
    leader_line = f"Leader: {text(data.get('leader'))} (term {text(data.get('term'))})"
    if not data.get("leader"):
        leader_line = f"No coordinator is the leader; the latest term is {text(data.get('term'))}"
    if data.get("followers"):
        leader_line += f"; standby: {text(data['followers'])}"
    for shown in ("Down", "Unknown"):
        if rows := [row for row in data.get("coordinators", ()) if row["state"] == shown]:
            leader_line += f"; {shown.lower()}: {text(rows)}"
    lines.append(leader_line)
    if etcd := data.get("etcd_members"):
        lines.append("etcd: " + ", ".join(f"{row['name']} {row['state']}" for row in etcd))
    lines += [f"NO SPARE: {sentence}" for sentence in data.get("no_spare", ())]
    if data.get("waiting") and not data.get("leader"):
        lines.append(
            f"Failover is on hold, and guests run only on nodes that have quorum: {data['waiting']}"
        )
    elif data.get("waiting"):
        lines.append(data["waiting"])
    lines += [f"OUT OF SPACE: {reason}." for reason in data.get("out_of_space") or []]
    lines += [f"{wait['group']} is waiting: {wait['reason']}" for wait in data.get("waits") or []]
    lines += _critical_pauses(data.get("critical_pauses") or [])
    lines += [wait["message"] for wait in data.get("isolation_waits") or []]
    members: list[NodeLine] = data.get("nodes") or []
    lines += [node["join_reason"] for node in members if node.get("join_reason")]
    return lines


def _critical_pauses(pauses: Iterable[Row]) -> list[str]:
    """Return a line for each cause, since a lost volume pauses all of its VMs."""
    names: dict[str, list[str]] = {}
    for pause in pauses:
        names.setdefault(pause["reason"].rstrip("."), []).append(pause["group"])
    return [f"PAUSED {', '.join(vms)}: {reason}." for reason, vms in names.items()]


def _cells(row: Row, *fields: str) -> list[str]:
    return [text(row.get(field)) for field in fields]


def flagged_state(row: "NodeLine | GroupInStatus") -> str:
    """Format a node's or group's state, followed by its StatusInformation."""
    return ", ".join((text(row.get("state")), *row.get("status_information", ())))


def _state(row: "Vm") -> str:
    paused = {"Paused": REMARKS["paused"], "PausedCritical": REMARKS["paused_critical"]}
    remark = REMARKS["saved"] if row.get("saved") else paused.get(row.get("power_state", ""), "")
    return text(row.get("state")) + remark


def nodes(rows: "Iterable[NodeInStatus]") -> rich.table.Table:
    cells = [
        [text(row["name"]), flagged_state(row), *texts(row.get("votes"), row.get("vms"))]
        for row in rows
    ]
    return table("Nodes", ("name", "state", ">votes", "VMs"), cells)


def network_name(row: Row) -> str:
    """Return a network's name, followed by the topology's if it was renamed."""
    name, shown = text(row.get("name")), row.get("display_name")
    return name if shown in (None, name) else f"{shown} ({name})"


def networks(rows: Iterable[Row]) -> rich.table.Table:
    labelled = [{**row, "role": ROLES.get(row.get("role"), row.get("role"))} for row in rows]
    cells = [
        [network_name(row), *_cells(row, "state", "role", "metric", "subnet")] for row in labelled
    ]
    return table("Networks", ("name", "state", "role", ">metric", "subnet"), cells)


def groups(rows: "Iterable[GroupInStatus]", remarks: Mapping[str, str]) -> rich.table.Table:
    cells = [
        [
            text(row["name"]),
            flagged_state(row) + remarks.get(row["name"], ""),
            *texts(row.get("owner"), row.get("epoch")),
        ]
        for row in rows
    ]
    return table("Groups", ("name", "state", "owner", ">epoch"), cells)


def vms(rows: "Iterable[Vm]") -> rich.table.Table:
    cells = [
        [
            text(row["name"]),
            _state(row),
            *texts(row.get("node"), row.get("epoch")),
            format_size(row.get("memory_bytes")),
            text(row.get("workload")),
            format_count(row.get("steps")),
            format_rate(row.get("dirty_bytes_per_s")),
        ]
        for row in rows
    ]
    headings = ("name", "state", "node", ">epoch", ">memory", "workload", ">steps", ">dirty rate")
    return table("VMs", headings, cells)


def _drive(drive: "VmDrive") -> str:
    if drive["kind"] == "disk":
        return f"disk {drive['disk']}"
    return f"DVD drive, {escape_controls(drive['path'] or 'empty')}"


def vm(row: "Vm", more_addresses: Sequence[list[str]] = ()) -> rich.table.Table:
    """Render one VM, with a line for each field."""
    rows = [
        ["state", _state(row)],
        *([["reason", escape_controls(row["reason"])]] if row.get("reason") else []),
        ["node", text(row.get("node"))],
        ["epoch", text(row.get("epoch"))],
        ["memory", format_size(row.get("memory_bytes"))],
        *_dynamic_memory(row),
        ["workload", text(row.get("workload"))],
        *_boot(row),
        ["compatible", "yes" if row.get("compatible") else "no"],
        *processor(row),
        ["highly available", _availability(row)],
        ["volume", text(row.get("home"))],
        *([["folder", row["path"]]] if row.get("path") else []),
        *(
            [
                f"disk {number}",
                f"{disk['volume']}/{disk['path']}, {format_size(disk['size_bytes'])}{_kind(disk)}",
            ]
            for number, disk in enumerate(row.get("disks", ()), start=1)
        ),
        *([] if row.get("disks") else [["disks", "-"]]),
        *([drive["slot"], _drive(drive)] for drive in row.get("drives", ())),
        ["switch", text(row.get("switch"))],
        *(
            [f"adapter {adapter['number']}", describe_adapter(adapter)]
            for adapter in row.get("adapters", ())
        ),
        *_changed_settings(row),
        *([["address", text(row["address"])]] if row.get("address") else []),
        *(
            [f"port {name}" if name.isdecimal() else name, endpoint]
            for name, endpoint in row.get("ports", {}).items()
        ),
        *more_addresses,
        *([["clients", "proxied"]] if row.get("proxied") else []),
        *_integration(row),
        ["guest steps", format_count(row.get("steps"))],
        ["dirty rate", format_rate(row.get("dirty_bytes_per_s"))],
        *([label, value] for label, value in disk_io.facts(row.get("disk_io"))),
        ["migration", text(row.get("attempt"))],
    ]
    return table(str(row["name"]), ("field", "value"), rows)


def _boot(row: "Vm") -> list[list[str]]:
    fields = {
        "boot": row.get("boot"),
        "accelerator": row.get("accelerator"),
        "kernel": row.get("kernel"),
        "initrd": row.get("initrd"),
        "append": row.get("append"),
        "disk image": row.get("disk_image"),
        "container image": row.get("container_image"),
        "files put in": ", ".join(row.get("files", ())) or None,
        "added capabilities": ", ".join(row.get("cap_add", ())),
        "command": shlex.join(row.get("command") or ()),
    }
    return [[label, escape_controls(value)] for label, value in fields.items() if value]


def _changed_settings(row: Row) -> list[list[str]]:
    return [
        [setting.label.lower(), _format_setting(setting, row[setting.key])]
        for setting in GENERATED_SETTINGS
        if row.get(setting.key, setting.default) != setting.default
    ]


def _dynamic_memory(row: "Vm") -> list[list[str]]:
    if not row.get("memory_status"):
        return []
    assigned = format_size(row["memory_assigned_bytes"])
    demand = format_size(row["memory_demand_bytes"])
    return [["assigned memory", f"{assigned} for a demand of {demand}: {row['memory_status']}"]]


def _integration(row: "Vm") -> list[list[str]]:
    """Return what a Linux guest's integration services report."""
    fields = {
        "heartbeat": row.get("heartbeat"),
        "guest name": row.get("guest_name"),
        "guest addresses": " ".join(row.get("guest_addresses", ())),
    }
    is_linux = row.get("guest") == "linux"
    return [[label, value] for label, value in fields.items() if value and is_linux]


def _availability(row: "Vm") -> str:
    if not row.get("clustered", True):
        return "no, it has no cluster role"
    return "yes" if row.get("highly_available", True) else "no, its files are local"


def processor(row: "Node | Vm") -> list[list[str]]:
    """Return table rows for a node's processor, or for the one that a guest sees."""
    cpu = row.get("processor")
    if not cpu:
        return [["processor", "-"]]
    model = f"{cpu['maker']} {cpu['name']}, family {cpu['family']}, model {cpu['model']}"
    return [["processor", model], ["processor features", " ".join(cpu["features"])]]


def rounds(rows: "Iterable[Round]") -> rich.table.Table:
    """Render the pre-copy rounds, each with the pages that the guest dirtied during it."""
    cells = [
        [
            text(row["round"]),
            format_count(row["pages"]),
            format_count(row["zero_pages"]),
            f"{row['wire_bytes'] / MIB:,.1f}",
            f"{row['seconds'] * 1000:,.1f}",
            _mb_per_s(row["pages"], row["seconds"]),
            *_dirtied(row),
        ]
        for row in rows
    ]
    headings = (
        *(">round", ">pages", ">zero pages", ">MiB sent"),
        *(">ms", ">MB/s", ">dirtied pages", ">dirtied MB/s"),
    )
    return table("Rounds", headings, cells)


def _dirtied(row: "Round") -> tuple[str, str]:
    if (rate := row["dirty_bytes_per_s"]) is None:
        return "-", "-"
    return format_count(row["dirty_pages_at_end"]), f"{rate / MB:,.0f}"


def _mb_per_s(pages: int, seconds: float) -> str:
    return f"{pages * PAGE_BYTES / seconds / MB:,.0f}" if seconds else "-"


def blackout(record: "Attempt") -> str:
    """Format the guest's downtime and its breakdown."""
    parts = record.get("blackout") or {}
    if not parts and Step.LAST_PAGES.value in (record.get("steps") or {}):
        return "Blackout: unknown; the guest was paused, but the source did not report how long."
    if not parts:
        return "Blackout: none, the guest was not paused."
    total = record["blackout_s"]
    split = " + ".join(f"{name} {format_ms(seconds)}" for name, seconds in parts.items())
    if total is None:
        return f"Blackout: total unknown; measured parts: {split}"
    return f"Blackout: {format_ms(total)} = {split}"


def _time_parts(record: "Attempt") -> list[str]:
    if not record.get("steps") or record.get("blackout_s") is None:
        return []
    parts = {
        "preparation": migration_times.preparation_s(record),
        "copy": migration_times.copy_s(record),
        "guest's lost work": migration_times.lost_work_s(record),
    }
    known = [f"{name} {format_ms(part_s)}" for name, part_s in parts.items() if part_s is not None]
    return [f"Times: {', '.join(known)}"]


def reconnect_note(row: "Round") -> str:
    """Describe how a round resumed after its connection was lost."""
    times = "once" if row["resumed"] == 1 else f"{row['resumed']} times"
    network = f" over {text(row['resumed_over'])}" if row["resumed_over"] else ""
    note = (
        f"Round {row['round']}: the connection was lost {times}; copying resumed{network} after "
        f"{format_ms(row['stalled_s'])}."
    )
    is_postcopy = row.get("guest_wait_s") is not None
    return note if is_postcopy else f"{note} The guest kept running."


def tracking_note(record: "Attempt") -> list[str]:
    """Describe the cost of dirty tracking by comparison. The other methods cost little."""
    scans = [round_ for round_ in record.get("rounds") or () if round_.get("compared_pages")]
    if not scans:
        return []
    size = format_size(scans[-1]["compared_pages"] * PAGE_BYTES)
    total, last = sum(scan["compare_s"] for scan in scans), scans[-1]["compare_s"]
    return [
        f"Dirty tracking: by comparison with a copy of {size}. The scans took {format_ms(total)}, "
        f"the last one {format_ms(last)}."
    ]


VERIFICATION_NOTES = {
    True: "Verified: memory was byte-identical on both nodes at switchover.",
    False: "Verification FAILED: memory differed at switchover.",
    None: "Not verified: use --verify full to compare memory at switchover.",
}


def outcome_line(record: "Attempt") -> str:
    """Summarise the attempt's outcome, with the reason unless it has completed."""
    head = (
        f"Migration {text(record.get('attempt'))} of {record['vm']} from {text(record['source'])} "
        f"to {text(record['target'])}: {text(record.get('outcome'))}"
    )
    took = "" if record.get("total_s") is None else f" in {format_ms(record['total_s'])}"
    if record.get("outcome") in SWITCHED_OVER or not record.get("reason"):
        return f"{head}{took}."
    return f"{head}{took}. Reason: {record['reason'].rstrip('.')}."


def loss_line(record: "Attempt") -> str:
    """Describe the loss of a guest after its migration was committed."""
    cause = escape_controls(record["memory_lost"])
    return f"{text(record.get('vm'))} lost its memory after the switchover: {cause}"


def _throughput(row: "Attempt") -> str:
    goodput = format_rate(row["goodput_bytes_per_s"])
    wire = format_size(row["wire_bytes"])
    if resent_bytes := sum(round_.get("resent_bytes", 0) for round_ in row["rounds"]):
        wire += f" ({format_size(resent_bytes)} of it a second time)"
    return f"Throughput: {goodput} of guest memory, {wire} sent on network {text(row['network'])}"


def record(row: "Attempt", *, compares_forecast: bool = False) -> Renderables:
    """Render the record of a migration attempt."""
    parts: list[Any] = [outcome_line(row)]
    if row.get("memory_lost"):
        parts.append(loss_line(row))
    if row.get("rounds"):
        parts.append(rounds(row["rounds"]))
    if row.get("outcome") in SWITCHED_OVER:
        if row.get("reason"):
            parts.append(f"Reason for the switchover: {row['reason']}")
        parts += [
            *_time_parts(row),
            blackout(row),
            _throughput(row),
            VERIFICATION_NOTES[row.get("verified")],
        ]
    elif row.get("outcome") != "refused":
        parts.append(blackout(row))
        if row.get("rounds"):
            parts.append(_throughput(row))
    parts += map(escape_controls, migration_notes(row))
    parts += tracking_note(row)
    parts += [reconnect_note(round_) for round_ in row.get("rounds") or () if round_.get("resumed")]
    if compares_forecast:
        parts += prediction_lines(row)
    if row.get("queued_s"):
        parts.append(f"Queued for {format_ms(row['queued_s'])}.")
    if row.get("waited_s"):
        parts.append(
            f"Waited {format_ms(row['waited_s'])} for a coordinator while the guest kept running."
        )
    return parts


def prediction_lines(row: "Attempt") -> list[str]:
    """Return the prediction for the attempt and the explanation of any difference."""
    predicted = row.get("predicted")
    if not predicted:
        return ["There is no forecast of this migration."]
    sent = (
        f"{format_size(predicted['wire_bytes'])} in {plural(round(predicted['rounds']), 'round')}"
    )
    line = (
        f"Predicted: {format_duration(predicted['total_s'])}, {sent}, blackout "
        f"{format_ms(predicted['blackout_s'])}."
    )
    explained = row.get("explained")
    if not explained:
        return [line]
    lines = [f"{line} {explained['message']}"]
    if setup := predicted.get("setup_s"):
        lines.append(
            f"Copy: {format_duration(explained['copy_s'])}, predicted "
            f"{format_duration(predicted['copy_s'])}. Preparation and cleanup: "
            f"{format_duration(explained['setup_s'])}, predicted "
            f"{format_duration(setup['least'])} to {format_duration(setup['most'])}."
        )
    return lines


def event(row: Row) -> str:
    """Format one line of the event log."""
    subject = " ".join(str(row[key]) for key in ("node", "group") if row.get(key))
    return escape_controls(
        f"{row.get('clock', row['at'])}  {row['id']:>5} {row['level']:<8} {subject:<16} "
        f"{row['text']}"
    )


def _format_setting(setting: VmSetting, value: Value) -> str:
    if setting.kind is Kind.FLAG:
        return "on" if value else "off"
    return format_size(int(value)) if setting.kind is Kind.MEMORY else escape_controls(str(value))


def _kind(disk: "VmDisk") -> str:
    if disk.get("parent"):
        return f", child of {disk['parent']}"
    return ", dynamic" if disk.get("kind") == "dynamic" else ""
