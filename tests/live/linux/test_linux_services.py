"""A real Linux guest: pause, shutdown, heartbeat and data exchange. The tests share one VM."""

import asyncio
import time
from ipaddress import ip_interface

import pytest

from lab.common.polling import until
from lab.deploy.worker_probe import names_by_identity
from lab.faults.healing import discard_faults
from linux_image.io.cache import require_image
from tests.live.cli import WITHIN_S, Cli
from tests.support.needs import needs_linux_guest, needs_program
from tests.support.pwsh import PowerShell, needs_pwsh

pytestmark = [needs_linux_guest, needs_program("ssh", "openssh-client"), pytest.mark.slow]

TOPOLOGY = """\
name: services
timing: {delay: 500ms, threshold: 60}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
san: {luns: [{name: d1, size: 512MiB, use: volume}]}
"""
WRITE_WHEN_ENDED = (
    'setsid sh -c \'exec 3>/data/last; trap "echo ended >&3; exit" TERM; touch /tmp/set; '
    "while :; do sleep 1 & wait; done' </dev/null >/dev/null 2>&1 & "
    "until [ -e /tmp/set ]; do usleep 50000; done"
)


class Lab(Cli):
    def ssh(self, command):
        code, out, err = self.run("vm", "ssh", "web", "--timeout", "110", "--", command)
        assert code == 0, err
        return out.strip()

    def vm_once(self, holds):
        """Wait until the VM's row satisfies `holds`, and return it."""

        async def probe():
            row = await asyncio.to_thread(self.data, "vm", "show", "web")
            return row if holds(row) else None

        return asyncio.run(until("the VM did not get there", probe, WITHIN_S, 0.5))


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    lab = Lab(tmp_path_factory.mktemp("lab"), TOPOLOGY)
    with lab.running():
        options = ("--guest", "linux", "--memory", "128MiB", "--disk", "16MiB")
        lab.data("vm", "create", "web", *options, apart=True)
        yield lab


def test_name_and_addresses_that_the_guest_sets_reach_the_host(lab):
    row = lab.vm_once(lambda vm: vm["guest_addresses"])
    assert (row["heartbeat"], row["guest_name"]) == ("Ok", "web")
    assert f"inet {row['guest_addresses'][0]}/" in lab.ssh("ip address")

    lab.ssh("hostname other; ip address add 192.0.2.9/32 dev eth0")

    assert lab.vm_once(lambda vm: "192.0.2.9" in vm["guest_addresses"])["guest_name"] == "other"


def test_paused_guest_keeps_its_memory_through_migrations_checkpoint_and_save(lab):
    lab.ssh("echo kept >/tmp/mark")
    lab.vm_once(lambda vm: vm["ready"])
    steps = lab.data("vm", "pause", "web")["steps"]

    for _ in range(2):
        assert lab.data("migrate", "web", apart=True)["outcome"] == "completed"
        row = lab.vm_once(lambda vm: vm["pause_reasons"] == ["SUSPEND"])
        assert (row["power_state"], row["heartbeat"], row["steps"]) == ("Paused", "Paused", steps)
        assert row["ready"]
    lab.data("checkpoint", "create", "web")
    assert lab.data("vm", "show", "web")["power_state"] == "Paused"
    lab.data("vm", "resume", "web")
    assert lab.ssh("cat /tmp/mark") == "kept"

    for command in ("pause", "save", "start"):
        lab.data("vm", command, "web")
    assert lab.ssh("cat /tmp/mark") == "kept"
    lab.vm_once(lambda vm: vm["heartbeat"] == "Ok")


def test_clock_catches_up_only_with_time_synchronization(lab):
    lab.data("vm", "set", "web", "--time-sync-service", "off")
    for command in ("save", "start"):  # so that a new worker has to know it
        lab.data("vm", command, "web")
    lab.ssh("until grep -q EN /sys/firmware/acpi/interrupts/gpe0F; do usleep 100000; done")
    assert lab.ssh("date -s 2020-01-01 >/dev/null; sleep 4; date +%Y") == "2020"

    lab.data("vm", "set", "web", "--time-sync-service", "on")

    lab.ssh("while [ $(date +%Y) = 2020 ]; do usleep 200000; done")


def test_fault_of_a_saved_guest_ends_with_the_lab(lab):
    lab.data("fault", "shift-clock", "web", "--offset", "1d")
    lab.data("vm", "save", "web")
    discard_faults(lab.home.folder("services"))  # as `up` does

    lab.data("vm", "start", "web")

    assert lab.data("fault", "list")["faults"] == []
    lab.ssh(f"while [ $(date +%s) -gt {int(time.time()) + 3600} ]; do usleep 200000; done")


def test_worker_of_a_renamed_vm_is_found_by_its_identity(lab):
    record = lab.home.lab("services")
    (identity,) = (key for key, name in names_by_identity(record).items() if name == "web")

    def rename(old, new):
        for words in (("save", old), ("rename", old, new), ("start", new)):
            lab.data("vm", *words)

    rename("web", "renamed")
    try:
        assert names_by_identity(record)[identity] == "renamed"
    finally:
        rename("renamed", "web")


def test_shutdown_ends_programs_and_unmounts_disk(lab):
    lab.ssh(WRITE_WHEN_ENDED)

    assert lab.data("vm", "shut-down", "web")["power_state"] == "Off"

    assert lab.data("vm", "start", "web")["ready"] is False
    lab.vm_once(lambda vm: vm["ready"])
    assert '"booting"' in lab.call("why", "web", "--json")[1]
    assert lab.ssh("cat /data/last") == "ended"
    assert "recovery" not in lab.ssh("dmesg | grep EXT4")


@needs_pwsh
def test_restart_vm_waits_for_address_and_stop_vm_shuts_guest_down(lab, tmp_path):
    with PowerShell(lab.api, drives=tmp_path, environ=lab.env) as ps:
        vm = f"Get-VM web -ComputerName {lab.data('vm', 'show', 'web')['node']}"
        ps(f"{vm} | Restart-VM -Force -Wait -For IPAddress -Timeout 110 -Delay 1")
        (address,) = lab.data("vm", "show", "web")["guest_addresses"]
        addresses = f"({vm} | Get-VMNetworkAdapter).IPAddresses"
        assert ps(addresses) == [address]
        mask, is_leased = ps(f"""$guest = Get-CimInstance -CimSession ({vm}).ComputerName `
                -Namespace root/virtualization/v2 Msvm_GuestNetworkAdapterConfiguration
            $guest.Subnets; $guest.DHCPEnabled""")
        assert f"inet {ip_interface(f'{address}/{mask}')} " in lab.ssh("ip address")
        assert is_leased
        ps(f"{vm} | Disable-VMIntegrationService Key-Value*")
        assert ps(addresses) == []

        stopped = ps.run(f"{vm} | Stop-VM -Passthru | % State")

    assert (stopped.output, stopped.warnings, stopped.errors) == (["Off"], [], [])


@needs_pwsh
def test_stop_vm_cuts_the_power_of_a_guest_without_services_only_with_force(lab, tmp_path):
    options = ("--guest", "linux", "--memory", "128MiB", "--initrd", str(require_image().initrd))
    node = lab.data("vm", "create", "own", *options)["node"]

    with PowerShell(lab.api, drives=tmp_path, environ=lab.env) as ps:
        (refusal,) = ps.run(f"Stop-VM own -ComputerName {node}").errors
        state = lab.data("vm", "show", "own")["power_state"]
        forced = ps.run(f"Stop-VM own -ComputerName {node} -Force -Passthru | % State")

    assert refusal["code"] == "no-shutdown-service"
    assert state == "Running"
    assert forced.output == ["Off"]


def test_guest_that_is_still_booting_shuts_down_once_it_can(lab):
    lab.data("vm", "start", "web")

    assert lab.data("vm", "shut-down", "web", "--timeout", "120")["shutdown_failure"] == ""


def test_hung_kernel_loses_heartbeat_and_is_restarted(lab):
    lab.data("vm", "start", "web")
    lab.ssh("(sleep 1; halt -f) </dev/null >/dev/null 2>&1 &")

    epoch = lab.vm_once(lambda vm: vm["heartbeat"] == "LostCommunication")["epoch"]
    lab.data("resource", "set", "Virtual Machine web", "IsAlivePollInterval=1000")

    lab.vm_once(lambda vm: vm["epoch"] > epoch and vm["heartbeat"] == "Ok")
    assert "no longer sends a heartbeat" in lab.call("events", "--json")[1]
