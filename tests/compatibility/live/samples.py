"""The VMs and hosts whose files a release stores. `generate.py` writes them; tests open them."""

import contextlib
import json
import signal
import subprocess
import sys
import time

from tests.compatibility.live.batch import NOT_YET, TIMEOUT_S, environment
from tests.compatibility.live.tours import HOSTS, NETWORKS, SMALL, run_all, up, wait_for_steps
from tests.live.machines import running_machines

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
MEASUREMENTS = ("guide.json", "links")
"""The saved results of `hvlab bench guide`, and of that experiment."""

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
    argv, env = [sys.executable, "-m", "lab", *args], environment(folder)
    done = subprocess.run(argv, input=text, env=env, capture_output=True, text=True, timeout=180)
    assert done.returncode == 0, (args, done.stdout, done.stderr)
    return done.stdout


def write_vm_lab(cli, folder):
    """Leave a lab running that has a VM or disk in each state. Return the answers to QUESTIONS."""
    up(cli, folder, VM_LAB)
    cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
    sector = MEMO_PROGRAM.ljust(510, b"\0") + b"\x55\xaa"
    (folder / "memo.img").write_bytes(sector.ljust(2**20, b"\0"))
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


def write_interrupted_experiment(folder):
    """Start the experiment `folder/sweep.yaml`, and press Ctrl-C after two of its four runs."""
    (folder / "pair.yaml").write_text(f"name: pair\n{NETWORKS}nodes: {{node1: , node2: }}\n")
    (folder / "sweep.yaml").write_text(EXPERIMENT)
    with subprocess.Popen(
        [sys.executable, "-m", "lab", "experiment", "sweep.yaml"],
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        cwd=folder,
        env=environment(folder),
    ) as process:
        assert any("[2/4]" in line for line in process.stdout)
        process.send_signal(signal.SIGINT)
        assert "Interrupted" in process.stdout.read()


def report_of(folder, line):
    """Return the JSON of a command whose exit code depends on the machine's load."""
    argv = [sys.executable, "-m", "lab", *line.split(), "--json"]
    done = subprocess.run(argv, cwd=folder, env=environment(folder), stdout=subprocess.PIPE)
    report = json.loads(done.stdout)
    assert "error" not in report, (line, report)
    return report


def write_measurements(folder):
    """Save MEASUREMENTS in `folder`. Return the comparison of each with itself."""
    (folder / "links.yaml").write_text(FINISHED_EXPERIMENT)
    report_of(folder, "experiment links.yaml --output links")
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
            deadline = time.monotonic() + TIMEOUT_S
            while True:
                output = machines.run(f"{script}\n{where} hvlab {line} --json 2>log", check=False)
                assert output, (line, (folder / "log").read_text())
                answer = json.loads(output.splitlines()[-1])
                if "error" not in answer:
                    return answer
                assert answer["error"]["code"] in NOT_YET, (line, answer)
                assert time.monotonic() < deadline, (line, answer)

        yield run


def wait_for_books(run, least=1):
    deadline = time.monotonic() + TIMEOUT_S
    while (shown := run("vm show books"))["steps"] < least:
        assert time.monotonic() < deadline, shown
    return shown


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
