"""A lab with a long link, a renamed VM, faults inside Linux guests, and its run record."""

import shutil
import signal

from tests.compatibility.live.edited_lab import waiting_program
from tests.compatibility.live.samples import LEDGER, hvlab, in_background, report_of
from tests.compatibility.live.tours import run_all, up, wait_for_steps
from tests.support.container_images import entry, save_image

TOPOLOGY = """\
name: renamed
timing: {delay: 1s, threshold: 20}
networks:
  lan: {subnet: 10.0.1.0/24, gateway: true}
  far: {subnet: 10.0.2.0/24, rate: 100Mbit/s, delay: 10ms}
nodes: {node1: {memory: 512MiB}, node2: {memory: 512MiB}}
san: {networks: [lan], luns: [{name: data1, size: 384MiB, use: volume}]}
"""
RECORD = "renamed-record.jsonl"
FAULT_LIST = "renamed-faults.json"
VMS_RENAMED = ("accounts", "app", "busy")
GUEST_FAULTS = ("shift-clock app --offset -2h", "kill-program app", "pause-guest app")

SWITCHED_EXPERIMENT = """\
repeats: 2
warmup: 0
fixed: {memory: 4MiB}
factors: {link_delay: [off, 1ms]}
"""
"""Releases up to 0.8.0 named the first case `False`, so its journal has `former_names`."""


def write_renamed_lab(cli, folder):
    """Leave a stopped lab, its run record and its fault list. Return what commands said."""
    up(cli, folder, TOPOLOGY)
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    record = folder / RECORD
    with in_background(folder, f"record {RECORD}") as recorder:
        try:
            cli.until("status", lambda _: record.exists() and "leader" in record.read_text())
            _rename_and_change_disks(cli)
        finally:
            recorder.send_signal(signal.SIGINT)

    cli.run(
        "vm create busy --memory 16MiB --fill random --workload uniform:rate=4MB/s --node node1"
    )
    run_all(cli, "network order far\nmigrate busy --to node2\nvm stop busy")
    _inject_guest_faults_and_power_off(cli, folder)

    questions = ("migrations", f"check {RECORD}", *(f"vm show {vm}" for vm in VMS_RENAMED))
    answers = {line: cli.run(line) for line in questions}
    cli.run("down --keep")
    return answers


def _rename_and_change_disks(cli):
    cli.run(f"vm create books {LEDGER} --node node1")
    wait_for_steps(cli, "books", 20)
    run_all(
        cli,
        """
        migrate books --to node2
        vm stop books
        vm rename books accounts
        vhd create Volume1/spare.vhd 1MiB
        vhd resize Volume1/spare.vhd 2MiB
        vhd move Volume1/spare.vhd Volume1/moved.vhd
        vm add-disk accounts --path Volume1/moved.vhd
        vm remove-disk accounts 2
        vm start accounts
        """,
    )
    wait_for_steps(cli, "accounts", 40)
    cli.run("vm save accounts")


def _inject_guest_faults_and_power_off(cli, folder):
    layer = [entry("program", waiting_program(), mode=0o755)]
    image = save_image(folder / "app.tar", [layer], Entrypoint=["/program"])
    cli.run(f"vm create app --container-image {image} --memory 128MiB --port 8080")
    hvlab(folder, "vm", "ssh", "app", "--", "setsid httpd -p 8080 </dev/null >/dev/null 2>&1")
    consoles = folder / "home/labs/renamed"
    cli.until("status", lambda _: any(consoles.rglob("*.ports")))
    for fault in GUEST_FAULTS:
        cli.run(f"fault add {fault}")
    shutil.copy(folder / "home/labs/renamed/faults.json", folder / FAULT_LIST)
    cli.run("fault heal --all")
    hvlab(folder, "vm", "ssh", "app", "--", "(sleep 1; poweroff) </dev/null >/dev/null 2>&1 &")
    cli.until("status", lambda status: status["powered_off"])


def write_switched_experiment(folder):
    (folder / "switched.yaml").write_text(SWITCHED_EXPERIMENT)
    report_of(folder, "experiment switched.yaml --output switched")
