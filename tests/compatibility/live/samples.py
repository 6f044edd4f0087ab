"""The VMs and hosts whose files a release stores. `generate.py` writes them; tests open them."""

import contextlib
import json
import signal
import subprocess
import sys

from tests.compatibility.live.batch import NOT_YET, TIMEOUT_S, environment
from tests.compatibility.live.tours import HOSTS, NETWORKS, SMALL, run_all, up, wait_for_steps
from tests.live.machines import running_machines
from tests.support.compatibility.stored import superblock_of
from tests.support.forked_commands import run_hvlab
from tests.support.polling import attempts, wait_for

VM_LAB = """\
name: vms
timing: {delay: 500ms, threshold: 10}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 512MiB}, node2: {memory: 512MiB}}
san: {networks: [lan], luns: [{name: data1, size: 112MiB, use: volume}]}
"""
LEDGER = f"{SMALL} --disk 1MiB --workload ledger:rate=20/s"
NOTE = "remembered"
VMS = ("grown", "memo", "scratch", "solo", "unstarted", "web")
QUESTIONS = ("vhd list", "migrations", "events --after 0", *(f"vm show {vm}" for vm in VMS))

VMS_2022 = ("clone", "local", "tree")
LISTS_2022 = (
    "affinity list",
    "group-set list",
    "checkpoint list tree",
    "checkpoint list local",
    "switch list",
    "vhd list",
)

VMS_STRICT = ("child", "dynamic", "fixed", "street")
TWIN_FILES = ("/Straße.vhd", "/Strasse.vhd")
"""The strict lab of 0.3.0 has both. Those of later releases have the first."""

ETCD_LAB = f"""\
name: etcd
store: etcd
{NETWORKS}\
nodes: {{node1: {{memory: 64MiB}}, node2: {{memory: 64MiB}}}}
"""
EXPERIMENT = """\
topology: pair.yaml
repeats: 2
fixed: {memory: 4MiB, name: "{streams} streams"}
factors: {streams: [1, 2]}
"""

FINISHED_EXPERIMENT = """\
fixed: {memory: 32MiB}
factors: {link: [250Mbit/s, 1Gbit/s]}
"""
CLUSTER_EXPERIMENT = """\
repeats: 2
warmup: 0
fixed: {memory: 16MiB, disk: 4MiB}
cases:
  - {name: drain, action: drain, vms: 2, clients: 1}
  - {name: failover, action: kill, clients: 1}
  - {name: volume, action: volume-move, workload: "ledger:rate=100/s", duration: 1s}
"""
MEASUREMENTS = ("guide.json", "links", "cluster")
"""The saved results of `hvlab bench guide`, and of those experiments."""

STOPPED_LAB = f"""\
name: stopped
{NETWORKS}\
nodes: {{node1: {{memory: 512MiB}}, node2: {{memory: 512MiB}}}}
san: {{networks: [csv], luns: [{{name: data1, size: 32MiB, use: volume}}]}}
"""
CHAOS_SCHEDULE = "chaos-loopback-1.script"

MEMO_PROGRAM = bytes.fromhex(
    "31c0 8ed8 8ec0 bf0080 fc fb"  #       xor ax,ax; mov ds,ax; mov es,ax; mov di,8000h; cld; sti
    "f4"  #                          idle: hlt
    "bafd03 ec a801 74f7"  #         poll: mov dx,3fdh; in al,dx; test al,1; jz idle
    "b2f8 ec 3c3f 7403"  #                 mov dl,0f8h; in al,dx; cmp al,'?'; je print
    "aa ebee"  #                           stosb; jmp poll
    "be0080 89f9 29f1 f36e ebe3"  # print: mov si,8000h; mov cx,di; sub cx,si; rep outsb; jmp poll
)
"""A boot sector that keeps what is typed on the serial port in memory, and prints it after `?`.

It stands in for a kernel, which a saved state would otherwise bring into the repository.
"""


def hvlab(folder, *args, text=""):
    """Run a command that a batch cannot, because it uses standard input. Return its output."""
    done = run_hvlab(*args, env=environment(folder), text=text)
    assert done.returncode == 0, (args, done.stdout, done.stderr)
    return done.stdout


@contextlib.contextmanager
def in_background(folder, line):
    """Run a command beside the block, and then wait for it. Yield its process."""
    with subprocess.Popen(
        [sys.executable, "-m", "lab", *line.split()],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        cwd=folder,
        env=environment(folder),
    ) as process:
        yield process
        process.stdout.read()


def write_memo_image(folder):
    sector = MEMO_PROGRAM.ljust(510, b"\0") + b"\x55\xaa"
    (folder / "memo.img").write_bytes(sector.ljust(2**20, b"\0"))


def write_vm_lab(cli, folder):
    """Leave a lab running that has a VM or disk in each state. Return the answers to QUESTIONS."""
    up(cli, folder, VM_LAB)
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    write_memo_image(folder)
    run_all(
        cli,
        f"""
        vm create web --guest linux --memory 128MiB --disk 8MiB
        vm create memo --guest linux --memory 64MiB --disk-image {folder}/memo.img --boot disk
        vm create unstarted {LEDGER} --off
        vm create writer {LEDGER} --disk 1MiB
        vm create grown {LEDGER} --node node1
        vm create first {LEDGER} --no-ha --node node2
        vm create scratch {SMALL} --no-ha --local --node node1
        vhd create Volume1/blank.vhd 1MiB
        """,
    )
    for name in ("writer", "grown", "first"):
        wait_for_steps(cli, name, 20)
    run_all(
        cli,
        """
        migrate grown --to node2
        migrate grown --to node1
        migrate grown --to node2 --streams 2
        cluster set MigrationRetentionCount=2
        vm stop grown
        vm add-disk grown 2MiB
        vm stop writer
        vm remove-disk writer 1
        vm delete writer
        vm stop first
        vm rename first solo
        vm set solo --notes 'Not clustered'
        vm start solo
        """,
    )
    hvlab(folder, "vm", "ssh", "web", "--", f"echo {NOTE} > /data/note && sync")
    assert NOTE in hvlab(folder, "vm", "console", "memo", text=f"{NOTE}?")
    cli.run("vm save memo")
    cli.until("migrations", lambda records: len(records) == 2)
    wait_for_steps(cli, "solo", 40)
    cli.run("cluster backup backup.sqlite")
    return {line: cli.run(line) for line in QUESTIONS}


def describe_2022_lab(cli, folder):
    """Collect the running lab into `collected.json`. Return what commands say about both."""
    (folder / "collect.ps1").write_text(hvlab(folder, "topology", "collector"))
    script, output = folder / "collect.ps1", folder / "collected.json"
    hvlab(folder, "shell", "-File", script, "--", "-Path", output)
    vms = (f"vm show {vm}" for vm in VMS_2022)
    return {line: cli.run(line) for line in (*LISTS_2022, *vms, "topology import collected.json")}


def describe_strict_lab(cli):
    """Add a VM with an attached disk to the running lab. Return what commands say about its VMs."""
    run_all(
        cli,
        f"""
        vhd create Volume1/Straße.vhd 1MiB
        vm create street {LEDGER} --volume Volume1 --off
        vm add-disk street --path Volume1/Straße.vhd
        vm remove-disk street 1 --delete-file
        vm start street
        """,
    )
    wait_for_steps(cli, "street", 20)
    cli.run("vm stop street")
    questions = ("vhd list", "checkpoint list dynamic", *(f"vm show {vm}" for vm in VMS_STRICT))
    return {line: cli.run(line) for line in questions}


def write_etcd_lab(cli, folder):
    """Leave a stopped lab whose store is etcd. Return what commands said before it stopped."""
    up(cli, folder, ETCD_LAB)
    run_all(
        cli,
        f"""
        vm create kept {SMALL} --node node1 --notes 'In etcd'
        migrate kept --to node2
        vm stop kept
        vm create gone {SMALL}
        vm stop gone
        vm delete gone
        """,
    )
    answers = {line: cli.run(line) for line in ("vm show kept", "migrations", "events --after 0")}
    cli.run("down --keep")
    return answers


def write_stopped_lab(cli, folder):
    """Record a lab in `live-record.jsonl`, and stop it in order. Return what commands said."""
    up(cli, folder, STOPPED_LAB)
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    write_memo_image(folder)
    image = f"--disk-image {folder}/memo.img --boot disk"
    cli.run(f"vm create memo --guest linux --memory 64MiB {image} --off")
    record = folder / "live-record.jsonl"
    with in_background(folder, f"record {record.name}") as recorder:
        try:
            cli.until("status", lambda _: record.exists() and "leader" in record.read_text())
            cli.run(f"vm create books {LEDGER} --node node1")
            wait_for_steps(cli, "books", 20)
            cli.run("migrate books --to node2 --verify full")
            wait_for_steps(cli, "books", 40)
            run_all(cli, "vm stop books\nvm start books")  # the ledger reads its disk back
            books = wait_for_steps(cli, "books", 80)
            cli.run("vm stop books")
        finally:
            recorder.send_signal(signal.SIGINT)
    questions = ("vm show memo", "check live-record.jsonl")
    answers = {line: cli.run(line) for line in questions}
    cli.run("resource stop 'Cluster Disk 1'")
    lun = folder / "home/labs/stopped/san/luns/data1.img"
    cli.until("status", lambda _: superblock_of(lun.read_bytes()).clean_at is not None)
    cli.run("down --keep")
    return answers | {"vm show books": books}


def write_chaos_schedule(folder):
    """Save CHAOS_SCHEDULE. Only a failed run is saved, so this plants a traceback in a log."""
    with in_background(folder, "chaos --fabric loopback --seed 1 --minutes 1 --tries 0") as chaos:
        assert any("heal fault" in line for line in chaos.stdout)
        (log,) = folder.glob("home/labs/*/logs/node1.log")
        with log.open("a") as file:
            file.write("Traceback (most recent call last)\n")


def write_interrupted_experiment(folder):
    """Start the experiment `folder/sweep.yaml`, and press Ctrl-C after two of its four runs."""
    (folder / "pair.yaml").write_text(f"name: pair\n{NETWORKS}nodes: {{node1: , node2: }}\n")
    (folder / "sweep.yaml").write_text(EXPERIMENT)
    with in_background(folder, "experiment sweep.yaml") as process:
        assert any("[2/4]" in line for line in process.stdout)
        process.send_signal(signal.SIGINT)
        assert "Interrupted" in process.stdout.read()


def report_of(folder, line):
    """Return the JSON of a command whose exit code depends on the machine's load."""
    done = run_hvlab(*line.split(), "--json", env=environment(folder), cwd=folder)
    sys.stderr.write(done.stderr)
    report = json.loads(done.stdout)
    assert "error" not in report, (line, report)
    return report


def write_measurements(folder):
    """Save MEASUREMENTS in `folder`. Return the comparison of each with itself."""
    (folder / "links.yaml").write_text(FINISHED_EXPERIMENT)
    report_of(folder, "experiment links.yaml --output links")
    (folder / "cluster.yaml").write_text(CLUSTER_EXPERIMENT)
    report_of(folder, "experiment cluster.yaml --output cluster")
    report_of(folder, "bench guide --json-file guide.json")
    return {name: report_of(folder, f"compare {name} {name}") for name in MEASUREMENTS}


@contextlib.contextmanager
def one_host(folder):
    """Yield a function that runs `hvlab --json` for the hosts' folders in `folder/site`.

    The host has namespaces of its own, because its programs listen on fixed ports.
    """
    (folder / "hosts.yaml").write_text(HOSTS)
    with running_machines(folder) as machines:
        machines.add_network(0, "10.0.1.100/24")
        machines.add_host("alpha", ["10.0.1.11/24"], 0, shares_files=True)

        def run(line, where=""):
            script = f"cd {folder}; if [ -e site ]; then . site/admin/env; fi"
            for _ in attempts(TIMEOUT_S):
                output = machines.run(f"{script}\n{where} hvlab {line} --json 2>log", check=False)
                assert output, (line, (folder / "log").read_text())
                answer = json.loads(output.splitlines()[-1])
                if "error" not in answer:
                    return answer
                assert answer["error"]["code"] in NOT_YET, (line, answer)
            raise AssertionError((line, answer))

        yield run


def wait_for_books(run, least=1):
    return wait_for(lambda: run("vm show books"), lambda vm: vm["steps"] >= least, TIMEOUT_S)


def write_hosts(folder):
    """Leave a stopped cluster with one VM in `folder/site`. Return the answers of the commands."""
    with one_host(folder) as run:
        run("hosts init hosts.yaml site")
        started = run(f"hosts start {folder}/site/alpha", "ssh alpha")
        run("topology form hosts.yaml --wait 2min")
        run(f"vm create books {LEDGER} --volume Volume1")
        shown = wait_for_books(run, 40)
        run("vm stop books")
        stopped = run(f"hosts stop {folder}/site/alpha", "ssh alpha")
    return {"hosts start": started, "vm show books": shown, "hosts stop": stopped}
