"""A VM's life, settings, devices, checkpoints and exports, and its group and resources."""

from protocol.windows.personalities import Feature
from tests.live.model.sequences.table import Health, each, first_argument, result_of

NAMES = ("db", "app", "mail")
VMS_MAX = 3
LEDGER = "ledger:rate=10/s"


def unused_names(now):
    return [name for name in NAMES if name not in now.vms]


def new_vms(now):
    if len(now.vms) >= VMS_MAX:
        return []
    return each(unused_names(now), now.nodes_in("Up"), now.usable_volumes())


def runs(done, vm):
    assert done.now.vms[vm].state == "Online"
    assert done.now.vms[vm].power_state == "Running"
    assert vm in done.now.nodes[done.now.vms[vm].node].running_vms


def is_off(done, vm, power_state="Off"):
    assert done.now.vms[vm].state == "Offline"
    assert done.now.vms[vm].power_state == power_state
    assert vm not in done.now.nodes[done.now.vms[vm].node].running_vms


@result_of(
    f"vm create {{}} --node {{}} --volume {{}} --memory 2MiB --disk 4MiB --workload {LEDGER}",
    on=new_vms,
    weight=2,
)
@result_of(
    "lab.create_vm {} {} {}",
    on=new_vms,
    weight=2,
    call=lambda lab, vm, node, volume: lab.create_vm(
        vm, "2MiB", node=node, workload=LEDGER, volume=volume, disk="4MiB"
    ),
)
def create(done, vm, node, volume):
    runs(done, vm)
    assert done.now.vms[vm].node == node
    assert vm in done.now.volumes[volume].vms


@result_of("vm delete {}", on=lambda now: [vm for vm in now.vms_in("Off") if vm in NAMES], weight=3)
def delete(done, vm):
    assert vm not in done.now.vms
    assert vm not in done.now.groups
    assert vm not in [vhd.vm for vhd in done.now.vhds.values()]


def startable(now, names):
    """A paused node starts no VM."""
    return [vm for vm in names if now.vms[vm].node in now.nodes_in("Up")]


@result_of("vm start {}", on=lambda now: startable(now, now.vms_in("Off", "Saved")), weight=6)
@result_of(
    "group start {}",
    "resource start 'Virtual Machine '{}",
    on=lambda now: startable(now, now.roles_in("Off", "Saved")),
    weight=2,
)
def start(done, vm):
    runs(done, vm)
    assert not done.now.vms[vm].saved


@result_of("vm stop {}", on=lambda now: now.vms_in("Running", "Paused"), restarts=first_argument)
@result_of("vm shut-down {}", on=lambda now: now.vms_in("Running"), restarts=first_argument)
@result_of("vm discard-state {}", on=lambda now: now.vms_in("Saved"), restarts=first_argument)
def turn_off(done, vm):
    is_off(done, vm)


@result_of("vm save {}", on=lambda now: now.vms_in("Running", "Paused"), weight=2)
@result_of(
    "group stop {}",
    "resource stop 'Virtual Machine '{}",
    on=lambda now: now.roles_in("Running"),
    weight=0.5,
)
def save(done, vm):
    is_off(done, vm, "Saved")


@result_of("vm pause {}", on=lambda now: now.vms_in("Running"))
def pause(done, vm):
    assert done.now.vms[vm].state == "Online"
    assert done.now.vms[vm].power_state == "Paused"


@result_of("vm resume {}", on=lambda now: now.vms_in("Paused"), weight=5)
def resume(done, vm):
    runs(done, vm)


@result_of(
    "vm rename {} {}",
    on=lambda now: each([vm for vm in now.vms_in() if vm in NAMES], unused_names(now)),
)
def rename(done, vm, new):
    assert vm not in done.now.vms
    assert done.now.vms[new].guid == done.before.vms[vm].guid
    assert done.now.vms[new].power_state == done.before.vms[vm].power_state
    assert (new in done.now.groups) == done.before.vms[vm].clustered


@result_of(
    "vm set {} --notes {}", on=lambda now: each(now.vms_in(), ("a", "b")), needs=Health.ANSWERING
)
def set_notes(done, vm, notes):
    assert done.now.vms[vm].notes == notes


def resizable(now):
    states = ("Off", "Running") if now.supports(Feature.RUNTIME_MEMORY_RESIZE) else ("Off",)
    return [(vm, now.vms[vm].memory_bytes + (2 << 20)) for vm in now.vms_in(*states)]


@result_of("vm set {} --memory {}", on=resizable, weight=0.5)
def set_memory(done, vm, size_bytes):
    assert done.now.vms[vm].memory_bytes == size_bytes
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


@result_of("vm remove-role {}", on=lambda now: now.roles_in())
def remove_role(done, vm):
    assert vm not in done.now.groups
    assert not done.now.vms[vm].clustered
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


def without_role(now):
    return [vm for vm in now.vms_in() if not now.vms[vm].clustered and now.vms[vm].shared_storage]


@result_of("vm make-ha {}", on=without_role, weight=3)
def make_highly_available(done, vm):
    assert done.now.groups[vm].owner == done.before.vms[vm].node
    assert done.now.vms[vm].highly_available
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


def with_disks(now, count):
    """Return the VMs whose disks may change. A checkpoint would keep a removed disk in use."""
    names = now.vms_in("Running", "Off")
    return [vm for vm in names if len(now.vms[vm].disks) == count and not now.checkpoints[vm]]


@result_of("vm add-disk {} 1MiB", on=lambda now: with_disks(now, 1))
def add_disk(done, vm):
    assert len(done.now.vms[vm].disks) == 2
    assert done.now.vhds[done.now.disks_of(vm)[1]].vm == vm


def with_removable_disk(now):
    """Before 2012, a deleted checkpoint's disks are merged only once the VM is off."""
    states = ("Running", "Off") if now.supports(Feature.LIVE_MERGE) else ("Off",)
    return [vm for vm in with_disks(now, 2) if vm in now.vms_in(*states)]


@result_of("vm remove-disk {} 2 --delete-file", on=with_removable_disk, weight=2)
def remove_disk(done, vm):
    assert len(done.now.vms[vm].disks) == 1
    assert done.before.disks_of(vm)[1] not in done.now.vhds


def dvd_slots(now, vm):
    return [drive["slot"] for drive in now.vms[vm].drives if drive["kind"] == "dvd"]


def dvd_drives(now, *power_states):
    return [(vm, slot) for vm in now.vms_in(*power_states) for slot in dvd_slots(now, vm)]


@result_of(
    "vm add-dvd {} --slot IDE:1:0",
    on=lambda now: [vm for vm in now.vms_in("Off") if not dvd_slots(now, vm)],
    weight=2,
)
def add_dvd(done, vm):
    assert dvd_slots(done.now, vm) == ["IDE:1:0"]


@result_of(
    "vm move-drive {} {} IDE:1:1",
    on=lambda now: [drive for drive in dvd_drives(now, "Off") if drive[1] != "IDE:1:1"],
)
def move_drive(done, vm, slot):
    assert dvd_slots(done.now, vm) == ["IDE:1:1"]


def on_shared_storage(now, *power_states):
    return [vm for vm in now.vms_in(*power_states) if now.vms[vm].shared_storage]


def new_checkpoints(now):
    return [
        (vm, name)
        for vm in on_shared_storage(now)
        for name in ("first", "second")
        if name not in now.checkpoints[vm]
    ]


def checkpoints(now):
    return [(vm, name) for vm in now.vms_in() for name in now.checkpoints[vm]]


@result_of("checkpoint create {} {}", on=new_checkpoints, weight=1.5)
def create_checkpoint(done, vm, name):
    assert name in done.now.checkpoints[vm]
    assert done.now.vms[vm].parent_checkpoint_name == name
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


@result_of(
    "checkpoint apply {} {}",
    on=lambda now: [row for row in checkpoints(now) if startable(now, row[:1])],
    weight=1.5,
    reads="checkpoint list {}",
    restarts=first_argument,
)
def apply_checkpoint(done, vm, name):
    [checkpoint] = [row for row in done.further["checkpoints"] if row["name"] == name]
    assert done.now.vms[vm].parent_checkpoint_name == name
    if not checkpoint["has_memory"]:
        is_off(done, vm)
    elif done.before.vms[vm].power_state in ("Off", "Saved"):
        is_off(done, vm, "Saved")
    else:
        runs(done, vm)


@result_of("checkpoint delete {} {}", on=checkpoints, weight=3)
def delete_checkpoint(done, vm, name):
    assert name not in done.now.checkpoints[vm]
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


@result_of(
    "vm export {} $DIR/exports/{}",
    on=lambda now: each(now.vms_in("Off", "Saved"), [len(now.exports)]),
)
def export(done, vm, number):
    assert f"{number}/{vm}" in done.now.exports
    assert done.now.vms[vm].transfer["outcome"] == "completed"


@result_of(
    "checkpoint export {} {} $DIR/exports/{}",
    on=lambda now: [(vm, name, len(now.exports)) for vm, name in checkpoints(now)],
    weight=0.5,
)
def export_checkpoint(done, vm, name, number):
    assert f"{number}/{vm}" in done.now.exports
    assert done.now.vms[vm].power_state == done.before.vms[vm].power_state


def importable(now):
    names = {vm for vm, _, _ in new_vms(now)}
    return [folder for folder in now.exports if folder.partition("/")[2] in names]


@result_of("vm import $DIR/exports/{}", on=importable, weight=4)
def import_vm(done, folder):
    vm = done.now.vms[folder.partition("/")[2]]
    assert vm.power_state in ("Off", "Saved")
    assert vm.transfer["outcome"] == "completed"


@result_of(
    "group set {} Priority={}",
    on=lambda now: each(now.roles_in(), (1000, 2000, 3000)),
    needs=Health.ANSWERING,
)
def set_group(done, vm, priority):
    assert done.now.groups[vm].settings["Priority"] == priority


@result_of("group reset-failures {}", on=lambda now: now.roles_in(), weight=0.3)
def reset_failures(done, vm):
    assert done.now.groups[vm].failovers == 0
    assert {resource["restarts"] for resource in done.now.groups[vm].resources} == {0}
