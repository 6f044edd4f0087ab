"""Checkpoints in a real lab: from PowerShell, without shared storage, and of a Linux guest."""

from hvlab import Lab
from tests.support.forked_commands import run_hvlab
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.pwsh import needs_pwsh

WITHIN_S = 240.0
TOPOLOGY = """
name: checkpoints
personality: 2012
timing: {delay: 1s, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
"""
SHARED = TOPOLOGY + "san: {luns: [{name: data1, size: 1GiB, use: volume}]}\n"

SCRIPT = r"""
$ErrorActionPreference = 'Stop'
$one = Get-VMSnapshot vm1 -Name cle*
Get-VM vm1 | Checkpoint-VM -SnapshotName two
Restore-VMSnapshot clean vm1 -Confirm:$false
Rename-VMCheckpoint -VMName vm1 -Name two -NewName 'two [2]'
(Get-VM vm1).State, (Get-VM vm1).ParentSnapshotName, (Get-VMSnapshot -ChildOf $one).Name -join '|'
Set-VM vm1 -CheckpointType Production
(Checkpoint-VM vm1 three -Passthru).State, (Get-VMSnapshot vm1 'two [2]').State -join '|'
Export-VMSnapshot 'two [2]' C:\Temp -VMName vm1
Get-VMSnapshot vm1 clean | Remove-VMSnapshot
(Get-VMSnapshot vm1).Name + $one.IsDeleted -join '|'
Stop-VM vm1 -TurnOff
Remove-VM vm1 -Force
$imported = Import-VM C:\Temp\vm1 -Copy -VirtualMachinePath C:\ClusterStorage\Volume1
$imported.State, @($imported | Get-VMSnapshot).Count -join '|'
"""


def hvlab(lab, *args):
    done = run_hvlab(*args, "--name", lab.name)
    assert done.returncode == 0, done.stdout + done.stderr
    return done.stdout


@needs_pwsh
def test_cmdlets_manage_a_tree_of_checkpoints(failure_logs, tmp_path):
    vms = "vms: {vm1: {memory: 1MiB, disk: 1MiB, node: node1, checkpoints: [clean]}}"
    (script := tmp_path / "checkpoints.ps1").write_text(SCRIPT)
    with Lab(topology=SHARED + vms, accept_gaps=["Set-VM"]) as lab:
        failure_logs.append(lab.logs)
        output = hvlab(lab, "shell", "-File", str(script))

    assert output.split("\n")[:4] == [
        "Running|clean|two [2]",
        "Off|Saved",
        "two [2]|three|True",
        "Saved|0",
    ]


async def test_vm_without_files_returns_to_the_node_that_has_the_memory(failure_logs):
    vms = "vms: {vm1: {memory: 1MiB, node: node1, workload: uniform, checkpoints: [clean]}}"
    with Lab(topology=TOPOLOGY + vms) as lab:
        failure_logs.append(lab.logs)
        await lab.migrate("vm1", "node2")
        hvlab(lab, "checkpoint", "create", "vm1", "moved")

        for name, node in (("clean", "node1"), ("moved", "node2")):
            assert f"Running on {node}" in hvlab(lab, "checkpoint", "apply", "vm1", name)


@needs_linux_guest
@needs_program("ssh", "openssh-client")
async def test_linux_guest_gets_its_memory_and_its_disk_back_each_time(failure_logs):
    vms = "vms: {web: {guest: linux, memory: 160MiB, node: node1, disk: 64MiB}}"
    state = "cat /proc/sys/kernel/random/boot_id /tmp/note; dd if=/data/note iflag=direct"
    with Lab(topology=SHARED + vms) as lab:
        failure_logs.append(lab.logs)

        async def write(text):
            await lab.ssh(
                "web", f"echo {text} | tee /tmp/note >/data/note; sync", within_s=WITHIN_S
            )
            return await read()

        async def read():
            return (await lab.ssh("web", state, within_s=WITHIN_S)).stdout

        before = await write("before")
        hvlab(lab, "checkpoint", "create", "web", "one")
        await lab.migrate("web", "node2", within_s=WITHIN_S)
        for _ in range(2):
            assert await write("after") != before
            hvlab(lab, "checkpoint", "apply", "web", "one")
            assert await read() == before
        merged = await write("merged")
        hvlab(lab, "checkpoint", "delete", "web", "one")

        assert await read() == merged
        await lab.ssh("web", "umount /data && e2fsck -f -n /dev/vda", within_s=WITHIN_S)
