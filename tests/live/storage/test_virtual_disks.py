"""Dynamic and differencing disks on a real SAN. A ledger guest verifies its data at each start."""

import asyncio

import pytest

from lab.common.polling import until
from tests.live.cli import Cli
from tests.support.needs import needs_program
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = pytest.mark.live

TOPOLOGY = """\
name: chains
personality: 2012r2
timing: {delay: 250ms, threshold: 40}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  storage: {subnet: 10.0.8.0/24, role: None}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
coordinator: {networks: [management]}
san:
  luns: [{name: data1, size: 128MiB, use: volume}, {name: data2, size: 128MiB, use: volume}]
vhds: {Volume2/template.vhd: {size: 40GiB, kind: dynamic}}
vms:
  declared: {memory: 1MiB, parents: [Volume2/template.vhd], disk: 1TiB, disk_kind: dynamic}
"""
MIB, GIB = 1 << 20, 1 << 30
LEDGER = ("--memory", "4MiB", "--workload", "ledger:rate=200/s", "--seed", "7", "--off")


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    lab = Cli(tmp_path_factory.mktemp("lab"), TOPOLOGY)
    with lab.running():
        yield lab


def steps_of(lab, vm):
    row = lab.data("vm", "show", vm)
    assert row["state"] != "Failed", row["reason"]
    return row["steps"] if row["running"] else 0


def start(lab, vm, entries=0):
    """Start a ledger, check that its disk had `entries`, and return how many it has soon after."""
    lab.data("vm", "start", vm)

    async def beyond(count):
        steps = await asyncio.to_thread(steps_of, lab, vm)
        return steps if steps > count else None

    first = asyncio.run(until(f"{vm} wrote nothing", lambda: beyond(0)))
    assert first >= entries
    return asyncio.run(until(f"{vm} wrote too little", lambda: beyond(first + 200)))


def run(lab, vm, entries=0):
    entries = start(lab, vm, entries)
    lab.data("vm", "stop", vm)
    return entries


def refusal(lab, *command):
    return lab.data(*command, code=1)["error"]["code"]


def test_a_topology_declares_dynamic_and_differencing_disks(lab):
    disks = lab.data("vm", "show", "declared")["disks"]

    assert [(disk["kind"], disk["size_bytes"]) for disk in disks] == [
        ("differencing", 40 * GIB),
        ("dynamic", 1024 * GIB),
    ]


@needs_program("qemu-img", "qemu-utils")
def test_a_ledger_survives_cloning_moving_export_import_merging_and_resizing(lab, tmp_path):
    base = "Volume1/golden/base.vhdx"
    lab.data("vhd", "create", base, "16MiB", "--dynamic")
    lab.data("vm", "create", "golden", *LEDGER, "--disk", "127GiB", "--dynamic-disks")
    lab.data("vm", "add-disk", "golden", "--path", base)
    lab.data("vm", "add-disk", "golden", "127GiB", "--dynamic")
    lab.data("vm", "remove-disk", "golden", "1", "--delete-file")
    entries = run(lab, "golden")

    lab.data(
        "vm", "create", "clone", *LEDGER, "--parent", base, "--disk", "127GiB", "--dynamic-disks"
    )
    assert refusal(lab, "vm", "start", "golden") == "vhd-has-children"
    lab.data("vm", "export", "golden", str(tmp_path))
    lab.data("vm", "delete", "golden")
    entries = start(lab, "clone", entries)
    lab.data("vm", "move-storage", "clone", "--to", "Volume2")
    entries = steps_of(lab, "clone")
    lab.data("vm", "stop", "clone")
    child = lab.data("vhd", "show", "Volume2/clone/disk1.vhdx", "--check")
    assert (child["kind"], child["parent"], child["problem"]) == ("differencing", base, None)

    lab.data("vm", "export", "clone", str(tmp_path))
    exported = {path.name: path for path in (tmp_path / "clone").iterdir()}
    assert exported.keys() == {"clone.json", "disk1.vhdx", "disk2.vhd"}
    assert exported["disk1.vhdx"].read_bytes().startswith(b"vhdxfile")
    assert exported["disk2.vhd"].stat().st_size < 4 * MIB

    lab.data("vhd", "merge", "Volume2/clone/disk1.vhdx")
    lab.data("vhd", "resize", "Volume2/clone/disk2.vhd", "1TiB")
    run(lab, "clone", entries)
    disks = lab.data("vm", "show", "clone")["disks"]
    assert [(d["path"], d["size_bytes"]) for d in disks] == [
        ("golden/base.vhdx", 16 * MIB),
        ("clone/disk2.vhd", 1024 * GIB),
    ]

    lab.data("vm", "delete", "clone")

    async def has_imported():
        code, _, err = await asyncio.to_thread(lab.run, "vm", "import", str(tmp_path / "clone"))
        assert code == 0 or "still being removed" in err, err
        return code == 0 or None

    asyncio.run(until("the old files were not removed", has_imported))
    run(lab, "clone", entries)
    disks = lab.data("vm", "show", "clone")["disks"]
    assert [(d["kind"], d["format"]) for d in disks] == [("dynamic", "vhdx"), ("dynamic", "vhd")]


CHANGES = r"""
$a = New-VHD $folder\a.vhd 8MB -Fixed
$b = New-VHD $folder\b.vhd -ParentPath $a.Path
$c = Convert-VHD $b.Path $folder\c.vhdx -Passthru
$b.ParentPath -eq $a.Path
Set-VHD $b.Path -ParentPath $a.Path -Passthru | Test-VHD
$a.DiskIdentifier -eq (Merge-VHD $b.Path -Passthru).DiskIdentifier
Test-Path $b.Path
($c | Resize-VHD -SizeBytes 4MB -Passthru).Size
(Resize-VHD $a.Path 9MB -Passthru).FileSize
"""


@needs_pwsh
def test_powershell_makes_dynamic_disks_and_changes_chains(lab, tmp_path):
    shared = r"C:\ClusterStorage\Volume1"
    with PowerShell(lab.api, default_node="node1", drives=tmp_path / "c", environ=lab.env) as ps:
        ps(rf"New-VM big 4MB -NewVHDPath {shared}\big.vhdx -NewVHDSizeBytes 127GB | Start-VM")
        big = ps.one(rf"Get-VHD {shared}\big.vhdx")
        assert (big["VhdType"], big["VhdFormat"], big["Size"]) == ("Dynamic", "VHDX", 127 * GIB)
        assert (big["Attached"], big["BlockSize"]) == (True, 2 * MIB)
        assert 0 < big["FileSize"] < 4 * MIB

        for folder in (shared, r"C:\Disks"):
            output = ps(f"$folder = '{folder}'{CHANGES}")
            assert output == [True, True, True, False, 4 * MIB, 9 * MIB + 512]
