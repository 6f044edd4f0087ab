"""`hvlab doctor --kvm`: migrates a writing guest under KVM in a temporary lab, and verifies it."""

import asyncio
import os
import tempfile
from pathlib import Path

from cli.io.runner import run
from lab.common.errors import LabError
from lab.deploy.cluster import Cluster, make_topology, prepare_linux_guests, running_cluster
from lab.deploy.doctor import Check, check_kvm
from lab.net.clients.ssh import wait_for_ssh
from lab.process.home import Home
from lab.process.interrupts import cancel_on_signals
from protocol.io import timeouts

VM = "trial"
TARGETS = ("node2", "node1")
TIMEOUT_S = 120.0
WRITE_MEMORY = "while :; do dd if=/dev/urandom of=/tmp/hot bs=64k count=64 conv=notrunc; done"
READ_BOOT_ID = "cat /proc/sys/kernel/random/boot_id"
READ_CLOCKS = "cat /sys/devices/system/clocksource/clocksource0/available_clocksource"


def check_kvm_fully() -> list[Check]:
    """Probe KVM, and run the trial if it is usable. Builds the guest image if that is missing."""
    probed = check_kvm()
    return [probed] if probed.problem else [_try_migrations()]


def _try_migrations() -> Check:
    problem = None
    try:
        prepare_linux_guests(lambda _line: None)
        with tempfile.TemporaryDirectory(prefix="hvlab-kvm-") as folder:
            run(cancel_on_signals(_run_lab(Home.temporary(Path(folder, "home")))))
    except LabError as error:
        problem = str(error).rstrip(".")
    detail = "a writing guest moved there and back, with every page compared and without a reboot"
    return Check(
        "live migration under KVM",
        problem,
        cost="Linux guests under KVM may fail",
        remedy="use the accelerator tcg, which is the default",
        detail="" if problem else detail,
    )


async def _run_lab(home: Home) -> None:
    topology = make_topology(
        len(TARGETS), name=f"kvm-{os.getpid()}", delay="2s", more="accelerator: kvm\n"
    )
    async with running_cluster(topology, home) as cluster:
        body = {"name": VM, "guest": "linux", "memory": "160MiB", "node": TARGETS[-1]}
        await cluster.api.post("/vms", body)
        if "kvm-clock" not in await _run_in_guest(cluster, READ_CLOCKS):
            raise LabError("the guest did not detect KVM")
        boot_id = await _run_in_guest(cluster, READ_BOOT_ID)
        await _run_in_guest(cluster, f"({WRITE_MEMORY}) </dev/null >/dev/null 2>&1 &")
        for node in TARGETS:
            moved = await cluster.wait_ended(await cluster.migrate(VM, node, "full"), TIMEOUT_S)
            if moved["outcome"] != "completed" or not moved["verified"]:
                raise LabError(f"a migration was not completed and verified. {moved['reason']}")
            if await _run_in_guest(cluster, READ_BOOT_ID) != boot_id:
                raise LabError("the guest rebooted in a migration")


async def _run_in_guest(cluster: Cluster, command: str) -> str:
    target = await wait_for_ssh(cluster.lab, cluster.lab.api, VM, TIMEOUT_S)
    ssh = await asyncio.create_subprocess_exec(
        *target.argv(command),
        stdin=asyncio.subprocess.DEVNULL,
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    try:
        async with timeouts.timeout(TIMEOUT_S):
            output = (await ssh.communicate())[0].decode(errors="replace").strip()
    except TimeoutError:
        raise LabError(f"the guest did not answer within {TIMEOUT_S:g} s") from None
    finally:
        if ssh.returncode is None:
            ssh.kill()
            await ssh.wait()
    if ssh.returncode:
        raise LabError(f"a command failed in the guest ({output!r})")
    return output
