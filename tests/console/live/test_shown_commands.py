"""The commands that the console shows have the effect of its dialogs and actions.

CI runs the life of one VM. `make console-commands` runs every dialog and action.
"""

import pytest
from playwright.sync_api import expect

from console import dialogs
from protocol.vm_settings.adapter_list import ADAPTER_SETTINGS
from tests.console.mirror import mirrored
from tests.support.polling import wait_for

TOPOLOGY = """\
name: shown
personality: 2012r2
timing: {delay: 1s, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  backup: {subnet: 10.0.2.0/24}
nodes:
  node1: {memory: 1GiB, switches: [external]}
  node2: {memory: 1GiB, switches: [external]}
san:
  luns:
    - {name: data1, size: 128MiB, use: volume}
    - {name: data2, size: 64MiB}
    - {name: data3, size: 64MiB}
"""
ROLES, VOLUMES, ROOT = "Roles", "Cluster Shared Volumes", "Failover Cluster Manager"
WITHOUT_EFFECT = {"go", "dismiss-migration", "validation-report"}
COVERED = set()
TEXT = """-it's "$HOME" `id` $(1+1); \\ * [a] \u2019 \u201cq\u201d \u2013x #"""


@pytest.fixture(scope="module")
def mirror(browser, tmp_path_factory):
    with mirrored(browser, tmp_path_factory, TOPOLOGY) as started:
        yield started


@pytest.fixture
def ui(mirror):
    if mirror.ui.page.get_by_role("dialog").count():  # left open by a test that failed
        mirror.ui.page.reload()
        mirror.ui.page.get_by_role("switch", name="Show commands").click()
    return mirror.ui


def covers(*commands):
    """Declare the console's commands that a test runs."""
    COVERED.update(commands)
    return lambda test: test


def fill(ui, label, text):
    ui.dialog.get_by_label(label, exact=True).fill(text)


def tab(ui, name):
    ui.dialog.get_by_role("tab", name=name, exact=True).click()


def new_vm(mirror, name, options="--off"):
    mirror.everywhere(f"hvlab vm create {name} --memory 4MiB --node node1 {options}")
    mirror.ui.select(ROLES, name)


def test_every_command_of_the_console_is_run_here():
    commands = {name for module in dialogs.MODULES for name in module.COMMANDS}

    assert commands - WITHOUT_EFFECT == COVERED


@covers("new-vm", "request", "migrate", "take-checkpoint")
def test_vm_is_created_started_migrated_and_checkpointed(mirror, ui):
    ui.menu(ui.item(ROLES), "New virtual machine")
    fill(ui, "Name", "web 01")
    ui.choose("Node", "node2")
    fill(ui, "Memory", "8MB")
    fill(ui, "In use", "4MiB")
    fill(ui, "Virtual hard disk", "4MiB")
    ui.choose("Virtual network", "external")
    mirror.shown("external", {"PowerShell": ["no workload"]})
    ui.choose("What the guest does", "Idle")
    ui.tick("Make it highly available now")
    state = mirror.check("Add-ClusterVirtualMachineRole", "Create")
    assert state[".web 01.memory_bytes"] == 8_003_584

    ui.action("Start")
    assert mirror.check("Start-VM")[".web 01.state"] == "Online"

    ui.action("Live Migration", "Live migrate to node node1")
    assert mirror.check("hvlab migrate")[".web 01.node"] == "node1"

    ui.action("Take checkpoint")
    fill(ui, "Name", TEXT)
    assert mirror.check("$HOME", "Take")[".web 01 tree.checkpoints[0].name"] == TEXT


@covers("apply-checkpoint", "rename-checkpoint", "export-checkpoint", "delete-checkpoint")
def test_checkpoints(mirror, ui):
    new_vm(mirror, "kept", "--disk 4MiB")
    mirror.everywhere("hvlab checkpoint create kept one; hvlab checkpoint create kept two")
    ui.action("Take checkpoint")
    ui.tick("Include its memory")
    mirror.shown("--no-memory", {"PowerShell": ["includes the memory"]})
    ui.finish("Cancel")
    ui.menu(ui.row("one").first, "Rename")
    fill(ui, "New name", TEXT)
    mirror.check("$HOME", "Rename")
    ui.menu(ui.row(TEXT).first, "Apply")
    mirror.check("Restore-VMSnapshot", "Apply")
    ui.menu(ui.row(TEXT).first, "Export")
    folder = mirror.folder / "it's here"
    fill(ui, "Folder", str(folder))
    for shell, script in mirror.shown("s here").items():
        mirror.run({shell: script}, shell)
        assert (folder / "kept").is_dir()
        folder.rename(folder.with_name(f"of {shell}"))
    ui.finish("Cancel")
    ui.menu(ui.row(TEXT).first, "Delete Checkpoint Subtree")
    assert mirror.check("--subtree", "Delete")[".kept.checkpoint_count"] == 0


@covers("rename-vm", "make-ha", "migrate-dialog", "vm-properties")
def test_power_moves_and_role(mirror, ui):
    mirror.everywhere("hvlab vm create power --memory 4MiB --node node1 --no-ha")
    ui.select(ROLES)
    ui.menu(ui.row("power"), "Make highly available")
    mirror.shown("make-ha")
    ui.next("Select Role", "Select Virtual Machine", "Confirmation")
    mirror.check("make-ha", "Next")
    expect(mirror.pane).to_contain_text("make-ha")
    ui.finish("Finish")
    ui.select(ROLES, "power")
    ui.action("Live Migration", "Choose node and rate limit")
    ui.dialog.get_by_role("radio", name="Another limit").click()
    mirror.check("--rate", "Migrate", powershell=["no rate limit"])
    ui.action("Properties")
    fill(ui, "Description", TEXT)
    ui.tick("node2")
    tab(ui, "Failover")
    fill(ui, "Period (hours)", "3")
    tab(ui, "Network for live migration")
    ui.tick("backup")
    mirror.check("--exclude", "OK", powershell=["appear later"], differs=["fallback"])
    mirror.everywhere("hvlab network order --default")
    for *labels, ok in (
        ("Quick Migration", "Quick migrate to node node1", "Run"),
        ("Move virtual machine to another node", "Move to node node2", "Move"),
        ("Pause", "Run"),
        ("Resume", "Run"),
        ("More Actions", *["Simulate failure of this resource"] * 2),
        ("Save", "Run"),
        ("Delete saved state", "Delete saved state"),
        ("Start", "Run"),
        ("Shut down", "Shut down"),
        ("Start", "Run"),
        ("Turn off", "Turn off"),
        ("More Actions", *["Remove from the cluster"] * 2),
    ):
        ui.action(*labels)
        mirror.check("power", ok)
    ui.action("More Actions", "Rename")
    fill(ui, "New name", "1e3 é")
    mirror.check("1e3", "Rename")
    ui.action("More Actions", "Delete")
    assert ".1e3 é.name" not in mirror.check("Remove-VM", "Delete")


@covers("vm-settings")
def test_settings_disks_and_drives(mirror, ui):
    new_vm(mirror, "parts")
    ui.action("Settings")
    ui.press("Commands")
    expect(mirror.pane).to_be_hidden()
    ui.press("Commands")
    expect(mirror.pane).to_contain_text("Nothing would be changed")
    fill(ui, "Memory", "16MiB")
    ui.tick("Dynamic memory")
    tab(ui, "Processor")
    ui.tick(dialogs.vms.COMPATIBILITY)
    tab(ui, "Network Adapter")
    ui.choose("Virtual network", "external")
    tab(ui, "Notes")
    fill(ui, "Tags", TEXT)
    fill(ui, "Notes", f"{TEXT}\n\n  last line")
    assert mirror.check("last line", "OK")[".parts.notes"] == f"{TEXT}\n\n  last line"
    ui.action("Settings")
    tab(ui, "Network Adapter")
    ui.choose("Virtual network", "Not connected")
    mirror.check("--no-switch", "OK")
    ui.action("Settings")
    tab(ui, "Hard Drives")
    ui.press("Add disk")
    mirror.check("New-VHD", powershell=["another name"])
    ui.press("Resize")
    fill(ui, "New size", "1G")
    mirror.check("1GB", "Resize")
    ui.press("Remove")
    mirror.check("Remove-VMHardDiskDrive", "Remove")
    tab(ui, "DVD Drives")
    iso = mirror.folder / "it's.iso"
    iso.write_bytes(bytes(2048))
    for label in ("Add DVD drive", "Insert", "Eject", "Remove"):
        ui.press(label)
        mirror.check("VMDvdDrive")
        fill(ui, "Image file", str(iso))
    ui.finish("Cancel")

    ui.menu(ui.item(ROLES), "New virtual machine")
    fill(ui, "Name", "child")
    ui.choose("Node", "node2")
    ui.choose("What the guest does", "Idle")
    fill(ui, "Differencing disk of", "Volume1/parts/disk1.vhd")
    mirror.check("-ParentPath", "Create")
    ui.action("Settings")
    tab(ui, "Hard Drives")
    ui.press("Merge")
    mirror.check("Merge-VHD", "Merge")
    ui.finish("Cancel")
    ui.action("More Actions", "Delete")
    mirror.check("Remove-VM", "Delete", powershell=["keeps the virtual disks"], differs=["/vhds"])
    mirror.sh("hvlab vhd delete Volume1/parts/disk1.vhd", "PowerShell")


@covers("move-storage", "move-with-storage")
def test_local_vm_of_generation_2_and_its_storage(mirror, ui):
    ui.menu(ui.item(ROLES), "New virtual machine")
    fill(ui, "Name", "local")
    ui.press("16MiB")
    fill(ui, "In use", "")
    ui.choose("Node", "node2")
    ui.choose("Generation", "2 (")
    ui.choose("Location", "local disk")
    fill(ui, "Virtual hard disk", "4MiB")
    ui.choose("Disk type", "Fixed")
    ui.choose("What the guest does", "Idle")
    ui.tick("Start it after it is created")
    mirror.check("Start-VM", "Create")
    ui.action("More Actions", "Move with storage to another node")
    ui.dialog.get_by_role("combobox", name="Destination", exact=True).click()
    ui.page.get_by_role("option", name="local disk").click()
    mirror.check(r"C:\VMs", "Move", powershell=["parent folder"], differs=["in_parent"])
    ui.action("More Actions", "Move virtual machine storage")
    assert mirror.check("Move-VMStorage", "Move")[".local.home"] == "Volume1"


@covers("vm-adapters", "node-switches", "host-settings")
def test_switches_adapters_and_host_settings(mirror, ui):
    ui.select("Nodes", "node1")
    ui.action("Hyper-V Settings")
    ui.tick("NUMA spanning")
    fill(ui, "Simultaneous live migrations", "3")
    fill(ui, "Resource metering interval", "24")
    mirror.check("-Hours 24", "OK")
    ui.action("Virtual Switch Manager")
    ui.press("Add virtual switch...")
    fill(ui, "Name", "lab net")
    mirror.shown("lab net", {"PowerShell": ["needs the network"]})
    fill(ui, "Network", "backup")
    mirror.check("backup", "OK")
    row = ui.dialog.locator(".hv-list-row", has_text="lab net")
    row.get_by_role("button", name="Edit...").click()
    fill(ui, "Name", "lab net 2")
    ui.choose("Connection type", "Private")
    fill(ui, "Notes", TEXT)
    mirror.check("$HOME", "OK")
    row.get_by_role("button", name="Remove").click()
    mirror.check("Remove-VMSwitch", "Remove")
    ui.finish("Close")

    new_vm(mirror, "wired")
    ui.action("Network adapters")
    ui.press("Add network adapter...")
    ui.choose("Virtual network", "external")
    ui.tick(ADAPTER_SETTINGS["mac_spoofing"].label)
    fill(ui, ADAPTER_SETTINGS["static_mac"].label, "00-15-5D-00-00-01")
    fill(ui, ADAPTER_SETTINGS["vlan_id"].label, "20")
    mirror.check("-VlanId 20", "OK")
    ui.dialog.get_by_role("button", name="Edit...").last.click()
    fill(ui, "Name", TEXT)
    ui.choose("Virtual network", "Not connected")
    fill(ui, ADAPTER_SETTINGS["static_mac"].label, "")
    ui.choose(ADAPTER_SETTINGS["vlan_mode"].label, "Trunk")
    fill(ui, ADAPTER_SETTINGS["vlan_list"].label, "10,20-29")
    mirror.check("10,20-29", "OK")
    ui.dialog.get_by_role("button", name="Remove").first.click()
    assert mirror.check("Remove-VMNetworkAdapter", "Remove")[".wired.adapters[0].name"] == TEXT
    ui.finish("Close")


@covers("add-disk", "add-storage", "rename-volume", "quorum")
def test_disks_volumes_and_quorum(mirror, ui):
    ui.select("Storage")
    ui.action("Add Disk")
    ui.dialog.get_by_role("checkbox").first.click()
    mirror.check("Add-ClusterDisk", "OK")
    disk = ui.row("Cluster Disk 2")
    disk.click(position={"x": 2, "y": 2})
    for turn in ("on", "off"):
        ui.action(f"Turn {turn} maintenance")
        mirror.check("-ClusterResource", hvlab=["no command"])
    other = "node2" if "node1" in disk.inner_text() else "node1"
    ui.menu(disk, "Move this disk to another node", f"Move to node {other}")
    mirror.check("disk owner", powershell=["No cmdlet"])
    for choice, shown, pages in (
        ("Configure a disk witness", "-DiskWitness", ["Configure Storage Witness"]),
        ("Do not configure a quorum witness", "-NoWitness", []),
    ):
        ui.menu(ui.item("shown"), "More Actions", "Configure Cluster Quorum Settings")
        ui.next("Select Quorum Witness")
        ui.dialog.get_by_role("radio", name=choice).click()
        ui.next(*pages, "Confirmation")
        mirror.check(shown, "Next")
        ui.finish("Finish")
    expect(disk).to_contain_text("Available Storage")
    ui.menu(disk, "Remove from the cluster")
    mirror.check("Remove-ClusterResource", "Remove from the cluster")

    ui.select(VOLUMES)
    ui.action("Add storage")
    ui.dialog.get_by_role("checkbox").last.click()
    mirror.check("csv add", "OK")
    volume = ui.row("Volume2")
    volume.click(position={"x": 2, "y": 2})
    other = "node2" if "node1" in volume.inner_text() else "node1"
    for *labels, ok in (
        ("Move this shared volume to another node", f"Move to node {other}", "Run"),
        ("Turn on redirected access", "Run"),
        ("Turn off redirected access", "Run"),
        ("Turn on maintenance", "Turn on maintenance"),
        ("Turn off maintenance", "Run"),
    ):
        ui.action(*labels)
        mirror.check("Volume2", ok)
    ui.menu(volume, "Rename")
    fill(ui, "New name", "Data")
    mirror.check("Data", "Rename")
    ui.menu(ui.row("Data"), "Remove from Cluster Shared Volumes")
    mirror.check("csv remove", "Remove from Cluster Shared Volumes")


@covers("cluster-properties", "network-properties", "migration-networks")
def test_nodes_networks_and_cluster(mirror, ui):
    ui.select("Networks", "backup")
    ui.action("Properties")
    ui.dialog.get_by_role("radio", name="client connections").click()
    ui.tick("Assign the metric automatically")
    fill(ui, "Metric", "900")
    mirror.check("900", "OK")
    ui.menu(ui.item("Networks"), "Live Migration Settings")
    ui.press("Down")
    mirror.check("network order", "OK", powershell=["appear later"], differs=["fallback"])
    mirror.everywhere("hvlab network order --default")
    ui.menu(ui.item("shown"), "Properties")
    fill(ui, "SameSubnetThreshold", "12")
    fill(ui, "Description", TEXT)
    mirror.check("$HOME", "OK")
    ui.select("Nodes", "node1")
    for *labels, ok in (
        ("Pause", "Run"),
        ("Resume", "Run"),
        ("Pause and Drain Roles", "Run"),
        ("Resume and Fail Roles Back", "Run"),
        ("More Actions", "Stop Cluster Service", "Stop Cluster Service"),
        ("More Actions", "Start Cluster Service", "Run"),
    ):
        ui.action(*labels)
        mirror.check("node1", ok)
    for label, ok in (("Shut Down Cluster", "Shut Down Cluster"), ("Start Cluster", "Run")):
        ui.menu(ui.item("shown"), "More Actions", label)
        mirror.check("hvlab cluster", ok)


@covers(
    *("validate", "create-cluster", "manage-cluster", "add-node", "destroy-cluster"),
    *("remote-management", "enable-csv", "rename-volumes-root", "force-quorum"),
)
def test_cluster_is_formed_and_destroyed(browser, tmp_path_factory):
    topology = TOPOLOGY.replace("2012r2", "2008r2").partition("san:")[0]
    with mirrored(browser, tmp_path_factory, topology, "--bare") as mirror:
        ui, sconfig = mirror.ui, ["sconfig"]
        ui.menu(ui.row("node1"), "Configure Remote Management")
        assert mirror.shown("sconfig", {"PowerShell": sconfig, "hvlab": sconfig}) == {}
        ui.finish("Cancel")
        ui.menu(ui.row("node1"), "Install Failover Clustering feature")
        mirror.check("Install-WindowsFeature", hvlab=sconfig)
        ui.menu(ui.item(ROOT), "Validate a Configuration")
        ui.next("Select Servers or a Cluster")
        ui.press("Install Failover Clustering on the selected servers")
        mirror.check("Install-WindowsFeature", hvlab=sconfig)
        ui.next("Testing Options", "Confirmation")
        mirror.check("Test-Cluster", "Next")
        ui.finish("Finish")
        ui.action("Create a Cluster")
        mirror.shown("New-Cluster", {"PowerShell": ["no witness"], "hvlab": ["no witness"]})
        ui.next("Select Servers")
        ui.tick("node2")
        ui.next("Access Point for Administering the Cluster", "Confirmation")
        ui.tick(dialogs.clusters.TAKE_WITNESS)
        mirror.check("New-Cluster", "Next")
        ui.finish("Finish")
        cluster = ui.item("Cluster1")
        ui.menu(ui.item(ROOT), "Manage a Cluster")
        script = mirror.shown("Get-Cluster", {"hvlab": ["--cluster"]})
        assert mirror.run(script, "PowerShell")[0]["Name"] == "Cluster1"
        ui.finish("Cancel")
        ui.menu(cluster, "Enable Cluster Shared Volumes")
        ui.tick("I have read and accept these terms and restrictions")
        mirror.check("EnableSharedVolumes", "OK")
        ui.menu(ui.item(VOLUMES), "Rename the root folder")
        fill(ui, "New name", "Shared")
        mirror.check("=Shared", "Rename")
        ui.menu(cluster, "Add Node")
        ui.tick("node2")
        mirror.check("Add-ClusterNode", "Add")
        mirror.everywhere("hvlab fault kill node2")
        expect(ui.page.get_by_role("button", name="Force Cluster Start...").first).to_be_visible()
        ui.menu(cluster, "More Actions", "Force Cluster Start")
        # The dialog ticks the nodes that are connected, which node1 need not be at this moment.
        ui.dialog.get_by_role("checkbox", name="node1").set_checked(True)
        ui.dialog.get_by_role("checkbox", name="node2").set_checked(False)
        ui.dialog.get_by_role("checkbox", name="I have checked").click()
        mirror.check("-ForceQuorum", "Force Cluster Start")
        ui.page.get_by_role("button", name="Heal All").first.click()
        mirror.check("hvlab fault restart node2", powershell=["no cmdlets"])
        for observer in mirror.observers.values():
            wait_for(observer.state, lambda state: state.get("./quorum.present") == 2)
        mirror.everywhere("hvlab node weight node2 0")  # the forced quorum has ended
        ui.select("Nodes", "node2")
        ui.action("More Actions", "Evict")
        mirror.check("Remove-ClusterNode", "Evict")
        ui.menu(cluster, "More Actions", "Destroy Cluster")
        mirror.check("Remove-Cluster", "Destroy", powershell=["also releases"])
