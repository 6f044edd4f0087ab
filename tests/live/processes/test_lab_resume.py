"""A lab outlives its processes: resume, `down --keep`, `up --fresh`, `list` and restore."""

import asyncio
import dataclasses
import json
import os
import random
import re
import shlex
import shutil
import signal
import subprocess
import sys
from pathlib import Path

import numpy as np
import pytest

from agent.guests.checksummed_blocks import ENTRY, parse_block
from cli.io.client import Client
from lab.common.polling import Poll
from lab.net.fabric import client_registry
from lab.process.home import write_record
from lab.process.procfs import descendants, is_running, send_signal
from lab.process.spawn import kill
from tests.compatibility.pins import ROOT, unpack_files
from tests.live.cli import Cli
from tests.live.wires import needs_rights
from tests.support.forked_commands import run_hvlab
from tests.support.polling import wait_for

ROUNDS = int(os.environ.get("HVLAB_RESUME_ROUNDS", "2"))
SEED = int(os.environ.get("HVLAB_RESUME_SEED", "1"))
WITHIN_S = 90.0
ENTRIES_CHECKED = 4000
"""Half of what a ledger's disk holds before it overwrites its oldest entries."""

PLAIN = """\
name: r
timing: {delay: 200ms, threshold: 5}
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 64MiB}, node2: {memory: 64MiB}}
"""
WITH_SAN = PLAIN + "san: {networks: [lan], luns: [{name: d1, size: 64MiB, use: volume}]}\n"
WITH_VM = PLAIN + "vms: {first: {memory: 1MiB}}\n"


@pytest.fixture
def make_cli(tmp_path):
    made = []

    def make(topology):
        made.append(Cli(tmp_path, topology))
        return made[-1]

    yield make
    for cli in made:
        cli.data("down", "--all", "--yes")
        assert cli.home.labs() == ()


def up(cli, *options):
    return cli.data("up", str(cli.topology), *options)


def states(cli):
    return {row["lab"]: row["state"] for row in cli.data("list")}


def running_vms(cli):
    return {vm["name"]: vm["running"] for vm in cli.data("vm", "list")}


def crash(cli):
    """Kill every process of the lab at once."""
    leaders = cli.home.lab("r").processes
    for process in (*leaders, *descendants(*leaders)):
        send_signal(process, signal.SIGKILL)
    asyncio.run(kill(leaders))


def reboot(cli):
    crash(cli)
    write_record(dataclasses.replace(cli.home.lab("r"), boot_id="an earlier boot"))


def wait_for_steps(cli, vm, least):
    """Return the first count of acknowledged entries that reaches `least`."""

    async def poll():
        api = Client(cli.home.lab("r").api)
        async for _ in Poll(WITHIN_S, 0.02):
            shown = await api.get(f"/vms/{vm}")
            if shown["running"] and shown["steps"] >= least:
                return shown["steps"]
        pytest.fail(f"{vm} did not reach {least} steps: {shown}")

    return asyncio.run(poll())


def entries_on_disk(cli):
    """Return the checksum of each intact ledger entry on the LUN, by owner and sequence number."""
    blocks = np.fromfile(cli.home.folder("r") / "san/luns/d1.img", np.uint8).reshape(-1, 512)
    candidates = blocks[blocks.view(np.uint64)[:, 0] == ENTRY]
    entries = filter(None, (parse_block(block, ENTRY) for block in candidates))
    return {(entry.owner, entry.sequence): entry.checksum for entry in entries}


def assert_start_needs(cli, lab, part):
    """Return the message with which a start refuses while `part` is away."""
    path = cli.home.folder(lab) / part
    away = path.rename(cli.home.root / "away")
    message = cli.data("up", "--name", lab, code=1)["error"]["message"]
    assert str(path) in message
    assert not path.exists()
    away.rename(path)
    return message


def test_no_acknowledged_write_is_lost_when_all_processes_are_killed(make_cli):
    cli, rng = make_cli(WITH_SAN), random.Random(SEED)
    up(cli)
    owners = {}
    for vm in ("a", "b"):
        options = ("--memory", "1MiB", "--disk", "4MiB", "--workload", "ledger:rate=200/s")
        cli.data("vm", "create", vm, *options)
        owners[vm] = cli.data("vm", "show", vm)["seed"]
    acknowledged, checksums = dict.fromkeys(owners, 0), {}

    for number in range(ROUNDS):
        for vm in rng.sample(sorted(owners), len(owners)):
            acknowledged[vm] = wait_for_steps(cli, vm, acknowledged[vm] + rng.randint(1, 200))
        (reboot if number % 2 else crash)(cli)

        entries = entries_on_disk(cli)
        for vm, count in acknowledged.items():
            for sequence in range(max(1, count - ENTRIES_CHECKED), count + 1):
                key = (owners[vm], sequence)
                assert key in entries, (number, vm, sequence)
                # A ledger that began again would write the entry with another epoch.
                assert checksums.setdefault(key, entries[key]) == entries[key], (
                    number,
                    vm,
                    sequence,
                )
        assert up(cli)["resumed"]
        for vm, count in acknowledged.items():
            assert wait_for_steps(cli, vm, 1) >= count, (number, vm)


def test_writing_guest_is_undisturbed_while_the_lab_follows_its_file(make_cli):
    text = WITH_SAN.replace("threshold: 5", "threshold: 15").replace("true", "true, rate: 1Gbit/s")
    text += "vms:\n  books: {memory: 1MiB, disk: 4MiB, workload: 'ledger:rate=20/s'}\n"
    cli = make_cli(text)
    up(cli)
    before = cli.data("vm", "show", "books")
    stored = cli.home.lab("r").topology_path
    first = stored.read_text()
    text = text.replace("1Gbit/s", "80Mbit/s").replace("64MiB}}", "64MiB}, node3: }")
    text += "  new: {memory: 8MiB, disk: 1MiB, node: node3}\n"
    with_lun = text.replace("volume}", "volume}, {name: d2, size: 64MiB, use: volume}")

    for refused, words in {
        text + "  bad: {memory: 1MiB, node: node9}": "node9",
        text + "  bad: {memory: 1MiB, iso: absent.iso}": "absent.iso",
        text + "personality: 2022": "personality",
        with_lun: "hvlab down --keep --name r",
    }.items():
        cli.topology.write_text(refused)
        code, _, err = cli.call("up", str(cli.topology))
        assert code != 0
        assert words in err
        assert stored.read_text() == first
    assert "san.luns.d2 was added" in cli.data("status")["not_applied"][0]

    cli.topology.write_text(text)
    assert len(up(cli)["changes"]) == 3
    assert up(cli)["changes"] == []
    assert "not_applied" not in cli.data("status")
    assert cli.data("network", "list")[0]["rate_bytes_per_s"] == 10**7
    assert cli.data("vm", "show", "new")["node"] == "node3"
    assert cli.data("migrate", "new", "--to", "node1")["total_s"] > 0.7  # 8 MiB at the new rate
    after = cli.data("vm", "show", "books")
    assert after["epoch"] == before["epoch"]
    count = wait_for_steps(cli, "books", after["steps"] + 1)

    # A stopped lab takes a LUN, and does without its relay. A VM that the file drops stays.
    cli.data("down", "--keep")
    cli.topology.write_text(
        with_lun.replace(", rate: 80Mbit/s", "").replace("  books", "  # books")
    )
    error = cli.data("up", str(cli.topology), code=2)["error"]
    assert "vms.books was removed" in error["message"]
    assert "NOT APPLIED by the last up: vms.books" in cli.call("status")[1]
    assert states(cli) == {"r": "running"}
    assert len(cli.data("csv", "list")) == 2
    assert running_vms(cli) == {"books": True, "new": True}
    assert entries_on_disk(cli).keys() >= {(before["seed"], n) for n in range(1, count + 1)}

    # The new LUN must exist from now on, until the advice is followed.
    cli.data("fault", "kill", "san")
    advice = assert_start_needs(cli, "r", "san/luns/d2.img").rpartition("run: ")[2]
    (cli.home.folder("r") / "san/luns/d2.img").unlink()
    cli.data("fault", "restart", "san", code=1)
    subprocess.run(shlex.split(advice), check=True)
    code, _, warning = cli.call("fault", "restart", "san")
    assert code == 0
    assert "Volume2 to be online" in warning  # its new LUN is blank


def run_lines(cli, lines):
    for line in lines.strip().splitlines():
        cli.data(*shlex.split(line))


def test_up_accepts_disks_that_were_converted_and_moved_with_their_data(make_cli):
    text = WITH_SAN.replace("volume}", "volume}, {name: d2, size: 64MiB, use: volume}")
    text += "vms: {books: {memory: 4MiB, volume: Volume1, workload: ledger, "
    text += "disk: 4MiB, disks: [%s]}}"
    cli = make_cli(text % "{size: 1MiB}, {size: 2MiB}")
    up(cli)
    count = wait_for_steps(cli, "books", 3)
    text = text.replace("disk: 4MiB", "disk: 8MiB, disk_kind: dynamic")
    cli.topology.write_text(text % "{size: 1MiB, volume: Volume2}, {size: 2MiB}")

    assert "hvlab vhd resize or hvlab vhd convert" in cli.call("up", str(cli.topology))[2]
    run_lines(
        cli,
        """
        vm shut-down books
        vhd convert Volume1/books/disk1.vhd Volume1/books/new.vhd --dynamic
        vhd move Volume1/books/disk1.vhd Volume1/books/old.vhd
        vhd move Volume1/books/new.vhd Volume1/books/disk1.vhd
        vhd resize Volume1/books/disk1.vhd 8MiB
        vhd convert Volume1/books/disk2.vhd Volume2/books/disk2.vhd --fixed
        vm add-disk books --path Volume2/books/disk2.vhd
        vm remove-disk books 2
        vm remove-disk books 2
        vm add-disk books --path Volume1/books/disk3.vhd
        vm start books
        """,
    )

    assert len(up(cli)["changes"]) == 3
    vm = cli.data("vm", "show", "books")
    assert [disk["volume"] for disk in vm["disks"]] == ["Volume1", "Volume2", "Volume1"]
    assert vm["disks"][0]["kind"] == "dynamic"
    assert wait_for_steps(cli, "books", 1) >= count

    cli.topology.write_text(text.partition("vms:")[0])
    assert "hvlab vm delete --keep-disks" in cli.call("up", str(cli.topology))[2]
    run_lines(cli, "vm shut-down books\nvm delete books --keep-disks")

    assert up(cli)["changes"] == ["vms.books was removed"]
    assert len(cli.data("vhd", "list")) == 5  # with the originals of both copies


def test_up_accepts_an_evicted_node_and_a_new_witness(make_cli):
    cli = make_cli(PLAIN.replace("64MiB}}", "64MiB}, node3: }"))
    up(cli)
    cli.topology.write_text(PLAIN + "quorum: {witness: {share: w}}\n")

    advice = cli.call("up", str(cli.topology))[2]
    assert "hvlab node evict" in advice
    share = re.search(r"NodeAndFileShareMajority on (\S+):", advice)[1]
    Path(share).mkdir(parents=True)
    run_lines(cli, "node pause node3 --drain\nnode evict node3 --yes")
    cli.data("quorum", "set", "NodeAndFileShareMajority", "--witness", share, "--witness-name", "w")
    assert "hvlab down --keep" in cli.call("up", str(cli.topology))[2]
    cli.data("down", "--keep")

    assert [node["name"] for node in up(cli)["nodes"]] == ["node1", "node2"]
    assert cli.data("quorum", "show")["witness"]["name"] == "w"


BOOKS = WITH_SAN + "vms: {books: {memory: 4MiB, disk: 4MiB, workload: ledger}}\n"


def down_in_terminal(cli, answer="n"):
    """Answer the question, if there is one, and return the exit code."""
    main, terminal = os.openpty()
    with os.fdopen(main, "wb", buffering=0) as keyboard, os.fdopen(terminal, "wb") as tty:
        keyboard.write(f"{answer}\n".encode())
        streams = {"stdin": tty, "stdout": tty, "stderr": tty}
        argv = cli.argv("down", "--name", "r")
        return subprocess.call(argv, cwd=ROOT, env=cli.env, timeout=WITHIN_S, **streams)


def test_down_deletes_a_written_disk_only_after_a_yes(make_cli):
    cli = make_cli(BOOKS)
    up(cli)
    wait_for(lambda: cli.data("vm", "show", "books")["steps"], bool)

    assert down_in_terminal(cli, "n") == 2
    assert down_in_terminal(cli, "") == 2
    assert states(cli) == {"r": "running"}
    assert down_in_terminal(cli, "Y") == 0
    assert states(cli) == {}


@pytest.mark.parametrize("state", ["running", "stopped"])
def test_script_needs_yes_to_delete_a_written_disk(make_cli, state):
    cli = make_cli(BOOKS)
    up(cli)
    wait_for(lambda: cli.data("vm", "show", "books")["steps"], bool)
    if state == "stopped":
        cli.data("down", "--keep")

    for words in (["down", "--name", "r"], ["down", "--all"], ["up", str(cli.topology), "--fresh"]):
        code, out, _ = cli.run(*words, "--json")
        error = json.loads(out)["error"]
        assert code == 2
        assert error["code"] == "deletion-not-confirmed"
        assert "--yes" in error["message"]
        assert "--keep" in error["message"]
        assert run_hvlab(*words, env=cli.env, text="y\n").returncode == 2
    assert run_hvlab("batch", env=cli.env, text="down --all\n").returncode == 2

    assert states(cli) == {"r": state}
    cli.data("down", "--all", "--yes")
    assert states(cli) == {}


def test_batch_deletes_its_own_lab_without_yes(make_cli):
    cli = make_cli(BOOKS)

    done = run_hvlab("batch", env=cli.env, text=f"up {cli.topology}\nvm save books\ndown\n")

    assert done.returncode == 0, done.stderr
    assert "Stopped: r" in done.stdout


def test_down_asks_for_other_data_but_not_for_blank_disks(make_cli):
    cli = make_cli(WITH_SAN + "vms: {blank: {memory: 1MiB, disk: 1MiB}}\n")
    up(cli)
    cli.data("vhd", "create", "Volume1/thin.vhd", "1GiB", "--dynamic")
    cli.data("vm", "create", "near", "--memory", "1MiB", "--disk", "1MiB", "--local")
    for vm in ("blank", "near"):
        cli.data("vm", "save", vm)
        assert down_in_terminal(cli) == 2
        cli.data("vm", "discard-state", vm)
    folder = cli.home.lab("r").state_dir
    for file in (folder / "drives/nodes/node1/report.txt", folder / "san/luns/foreign.img"):
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text("data")
        assert down_in_terminal(cli) == 2
        file.unlink()

    assert down_in_terminal(cli) == 0
    assert states(cli) == {}


def test_up_says_which_node_it_waits_for(make_cli):
    topology = PLAIN.replace("nodes: {", "nodes: {node3: {}, ")
    cli = make_cli(topology)
    up(cli)
    cli.topology.write_text(topology + "vms: {first: {memory: 1MiB}}\n")
    silent = cli.home.lab("r").node("node2").process
    send_signal(silent, signal.SIGSTOP)  # up does not wait while a listed fault is in force

    async def until_down():
        async for _ in Poll(WITHIN_S):
            if (await Client(cli.home.lab("r").api).node("node2"))["state"] == "Down":
                break

    asyncio.run(until_down())
    argv = cli.argv("up", str(cli.topology))
    with subprocess.Popen(argv, env=cli.env, stderr=subprocess.PIPE, text=True) as command:
        first = command.stderr.readline()
        send_signal(silent, signal.SIGCONT)
        command.communicate(timeout=WITHIN_S)

    assert "the cluster is waiting for" in first
    assert "node2" in first
    assert command.returncode == 0


def test_plain_up_names_a_kept_lab_and_resuming_that_restores_its_offline_witness(make_cli):
    cli = make_cli(PLAIN + "quorum: {witness: {share: w}}\n")
    up(cli)
    cli.data("down", "--keep")
    witness = cli.home.lab("r").witness_path("w")
    assert_start_needs(cli, "r", "witness/w")
    inode = witness.stat().st_ino
    witness.rename(witness.with_name("w that is down"))

    code, out, err = cli.call("up", "--bare")
    assert (code, states(cli)) == (0, {"demo": "running", "r": "stopped"}), err
    assert "hvlab up --name r" in out
    cli.data("down", "--keep")

    resumed = cli.data("up", "--name", "r")
    assert (resumed["resumed"], resumed["kept"]) == (True, ["demo"])
    assert [path.stat().st_ino for path in witness.parent.iterdir()] == [inode]


def test_up_restarts_a_crashed_node_but_none_that_a_fault_has_killed(make_cli):
    cli = make_cli(PLAIN)
    up(cli)
    cli.data("fault", "kill", "node2")
    asyncio.run(kill([cli.home.lab("r").node("node1").process]))

    code, _, err = cli.call("up", "--name", "r")

    assert code == 0, err
    assert [program.name for program in cli.home.lab("r").exited()] == ["node2"]
    assert "hvlab fault heal --id" in err


def test_only_a_new_lab_without_a_cluster_advises_sconfig(make_cli):
    cli = make_cli(PLAIN)
    assert "hvlab sconfig" in cli.call("up", str(cli.topology), "--bare")[1]
    cli.data("down", "--keep")

    assert "hvlab status" in cli.call("up", "--name", "r")[1]


CLIENT_WITHOUT_A_HOLDER = """
import ipaddress, sys
from lab.net.named_clients.adapter import Adapter
Adapter("10.0.1.9", ipaddress.IPv4Network("10.0.1.0/24"), sys.argv[1], is_beside_lab=False)
print(flush=True)
sys.stdin.read()
"""


@needs_rights
def test_down_kills_what_is_left_of_its_own_clients(make_cli, tmp_path):
    cli = make_cli(PLAIN)
    up(cli)
    folder = cli.home.folder("r")
    (folder / client_registry.FOLDER).mkdir()

    def start_program(lab_folder):
        mark = client_registry.namespace_mark(lab_folder)
        argv = ["unshare", "--net", sys.executable, "-c", CLIENT_WITHOUT_A_HOLDER, mark]
        return subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE)

    with start_program(folder) as own, start_program(tmp_path / "another") as other:
        own.stdout.readline()
        other.stdout.readline()

        cli.data("down", "--yes")

        assert own.poll() == -signal.SIGKILL
        assert other.poll() is None


def test_only_down_and_fresh_delete_a_lab(make_cli):
    cli = make_cli(WITH_VM)
    first = up(cli)
    cli.data("vm", "create", "mine", "--memory", "1MiB", "--off")
    assert (first["resumed"], states(cli)) == (False, {"r": "running"})

    # Only the missing processes are started.
    lab = cli.home.lab("r")
    asyncio.run(kill([lab.node("node2").process, lab.coordinators[0].process]))
    assert states(cli) == {"r": "degraded"}
    assert up(cli)["nodes"][0]["pid"] == first["nodes"][0]["pid"]
    assert states(cli) == {"r": "running"}

    processes = cli.home.lab("r").processes
    assert cli.data("down", "--all", "--keep") == {"ended": ["r"], "kept": ["r"]}
    assert not any(map(is_running, processes))
    assert states(cli) == {"r": "stopped"}

    cli.topology.write_text(WITH_VM.replace("node2", "node3"))
    code, _, err = cli.call("up", str(cli.topology))
    assert code == 2
    assert "nodes.node2 was removed" in err
    cli.topology.write_text(WITH_VM)

    # A resume that fails keeps the folder.
    store, away = cli.home.folder("r") / "coordinator", cli.home.root / "away"
    store.rename(away)
    store.mkdir()
    (store / "coordinator.sqlite").write_text("not a database")
    assert cli.data("up", "--name", "r", code=1)["error"]["code"] == "start-failed"
    assert states(cli) == {"r": "stopped"}
    shutil.rmtree(store)
    away.rename(store)

    # So does a batch, which stops the lab that it resumed.
    batch = subprocess.run(
        cli.argv("batch", "--json"),
        input="up --name r\nvm list\n",
        cwd=ROOT,
        env=cli.env,
        capture_output=True,
        text=True,
        check=True,
    )
    resumed, vms = (json.loads(line)["answer"] for line in batch.stdout.splitlines())
    assert resumed["api"] == first["api"]
    assert {vm["name"]: vm["running"] for vm in vms} == {"first": True, "mine": False}
    assert states(cli) == {"r": "stopped"}

    assert not up(cli, "--fresh", "--yes")["resumed"]
    assert list(running_vms(cli)) == ["first"]


def test_process_restarted_after_a_reboot_is_listed_and_stopped(make_cli):
    cli = make_cli(PLAIN)
    up(cli)
    reboot(cli)

    cli.data("fault", "restart", "coordinator", "--name", "r")

    coordinator = cli.home.lab().coordinators[0].process
    assert is_running(coordinator)
    assert states(cli) == {"r": "degraded"}
    cli.data("down", "--yes")
    assert not is_running(coordinator)


def test_interrupted_first_start_is_completed(make_cli):
    cli = make_cli(WITH_VM)
    argv = cli.argv("up", str(cli.topology))
    with subprocess.Popen(argv, cwd=ROOT, env=cli.env, stderr=subprocess.PIPE, text=True) as start:
        assert any("forming" in line for line in start.stderr)
        start.kill()
    crash(cli)

    up(cli)

    assert running_vms(cli) == {"first": True}


def test_backup_restores_into_a_new_lab(make_cli, tmp_path):
    cli = make_cli(WITH_VM + "quorum: {witness: {disk: quorum1}}\n")
    up(cli)
    cli.data("vm", "create", "mine", "--memory", "1MiB")
    cluster = cli.data("status")["cluster_id"]
    cli.data("cluster", "backup", str(tmp_path / "backup"))
    up(cli, "--fresh", "--yes")
    restore = ("cluster", "restore", str(tmp_path / "backup"), "--force", "--name", "r")

    code, _, err = cli.call(*restore)
    assert code == 1
    assert "node1 is running in another cluster" in err
    cli.data("down", "--keep")
    cli.data(*restore)
    up(cli)

    assert cli.data("status")["cluster_id"] == cluster
    assert running_vms(cli) == {"first": True, "mine": True}


def test_lab_folder_of_the_released_version_is_resumed(make_cli, tmp_path):
    cli = make_cli(PLAIN)
    shutil.copytree(unpack_files(tmp_path, "labs/san/") / "labs/san", cli.home.folder("san"))
    assert states(cli) == {"san": "stopped"}
    for part in ("san/luns/data1.img", "coordinator/coordinator.sqlite", "nodes/node1"):
        assert_start_needs(cli, "san", part)

    resumed = cli.data("up", "--name", "san")

    assert resumed["state_dir"] == str(cli.home.folder("san"))
    assert running_vms(cli) == {"off1": False, "run1": True, "saved1": False}
    assert cli.data("vm", "show", "saved1")["saved"]
