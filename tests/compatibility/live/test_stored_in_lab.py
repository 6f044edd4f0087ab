"""Files of the released commits, used through the commands of this one."""

import contextlib
import json
import shutil
import sqlite3

import msgpack
import pytest

from tests.compatibility.live.batch import batch, environment
from tests.compatibility.live.samples import (
    LISTS_2022,
    NOTE,
    TWIN_FILES,
    VMS,
    VMS_2022,
    VMS_STRICT,
    hvlab,
    one_host,
    wait_for_books,
)
from tests.compatibility.live.tours import (
    LEDGER_ENTRIES_MIN,
    SMALL,
    WINDOWS_2022,
    WITH_SAN,
    get,
    run_all,
    up,
    wait_for_steps,
)
from tests.compatibility.pins import (
    RELEASES,
    SINCE_0_2,
    SINCE_0_3,
    SINCE_0_5,
    SINCE_0_7,
    assert_kept,
    key_paths,
    leaves,
    read_answers,
    unpack_files,
)
from tests.live.wires import needs_rights
from tests.support.compatibility.stored import files_on_volume
from tests.support.forked_commands import run_module
from tests.support.needs import needs_linux_guest

RESUMED = 9036
"""The event of a VM that starts from its saved state."""

SETTINGS = """name memory_bytes workload fill seed guid created_at notes folder path home disks
guest boot kernel initrd disk_image clustered highly_available saved wish"""
"""The keys of `vm show` whose values do not change when a lab is resumed."""

OWN_NETWORK = ("unshare", "--net", "sh", "-c", 'ip link set lo up && exec "$@"', "sh")


@pytest.mark.parametrize("release", RELEASES)
def test_exports_are_imported_and_the_saved_guest_resumes(release, tmp_path):
    exports = unpack_files(tmp_path, "exports/", release=release) / "exports"

    with batch(tmp_path) as cli:
        up(cli, tmp_path, WITH_SAN)
        cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
        for name, is_saved in (("off1", False), ("saved1", True)):
            cli.run(f"vm import {exports / name} --volume Volume1")
            assert cli.run(f"vm show {name}")["saved"] is is_saved
            cli.run(f"vm export {name} {tmp_path / 'again'}")
            _assert_same_export(exports / name, tmp_path / "again" / name)
            cli.run(f"vm start {name}")
            cli.until(f"vm show {name}", lambda vm: vm["running"] and vm["steps"] > 0)
        resumed = cli.until(f"events --id {RESUMED}", bool)

    assert resumed["vm"] == "saved1"  # a single event is printed without a list around it


@pytest.mark.parametrize(
    ("release", "name"), [("1530e174", "tree1"), *((release, "tree") for release in SINCE_0_2)]
)
def test_export_with_checkpoints_and_sparse_memory_is_imported_whole(release, name, tmp_path):
    export = unpack_files(tmp_path, "exports/", release=release) / "exports" / name

    with batch(tmp_path) as cli:
        up(cli, tmp_path, WINDOWS_2022 if release in SINCE_0_2 else WITH_SAN)
        cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
        cli.run(f"vm import {export} --volume Volume1")
        first, second = cli.run(f"checkpoint list {name}")["checkpoints"]
        cli.run(f"vm start {name}")
        at_export = wait_for_steps(cli, name)["steps"]
        cli.run(f"checkpoint apply {name} first")
        wait_for_steps(cli, name)
        resumed = cli.until(f"events --id {RESUMED}", lambda events: isinstance(events, list))

    assert (first["name"], first["has_memory"]) == ("first", True)
    assert (second["name"], second["parent"]) == ("second", first["id"])
    assert at_export >= 60  # the entries that its ledger had
    assert len(resumed) == 2


def _assert_same_export(old, new):
    before, now = (
        json.loads((export / f"{export.name}.json").read_text()) for export in (old, new)
    )
    before.pop("export_id", None)  # each export has its own
    if before["saved"] is None:
        del before["processor"]  # a VM that is off gets its processor from the node that starts it
    assert_kept(leaves(before), leaves(now))
    disks = [path.relative_to(old) for path in old.rglob("*.vhd")]
    assert disks
    for disk in disks:  # the footer has a time and a random id
        assert (new / disk).read_bytes()[:-512] == (old / disk).read_bytes()[:-512], disk


@pytest.mark.parametrize("release", RELEASES)
def test_backup_is_restored(release, tmp_path):
    backup = unpack_files(tmp_path, "backup.sqlite", release=release) / "backup.sqlite"
    state = tmp_path / "state"
    state.mkdir()

    args = ["restore", "--state-dir", state, "--from", backup]
    run_module("coordinator", *args, env=environment(tmp_path)).check_returncode()

    expected = rows_with_revisions(backup)
    for key, (_, value) in expected.items():
        if value and key.startswith(("disk/", "node/")):
            value["is_unread"] = True
    assert rows_with_revisions(state / "coordinator.sqlite") == expected


@pytest.mark.parametrize("release", RELEASES)
def test_record_is_judged(release, tmp_path):
    unpack_files(tmp_path, "record.jsonl", release=release)

    with batch(tmp_path) as cli:
        report = cli.run("check record.jsonl")

    verdicts = {invariant["id"]: invariant["verdict"] for invariant in report["invariants"]}
    assert report["verdict"] == "holds"
    assert [verdicts[name] for name in ("I1", "I2", "I3")] == ["holds"] * 3
    # Earlier releases did not read the last writes back.
    assert verdicts["I4"] == ("holds" if release in SINCE_0_7 else "not-checked")


@needs_linux_guest
@pytest.mark.parametrize("start", ["resume", "restore"])
def test_lab_keeps_its_guests_disks_and_history(start, tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    home = unpack_files(tmp_path / "home", "labs/vms/", "vms-", release="c04dfc88")
    before = read_answers(home / "vms-answers.json")
    volume = files_on_volume((home / "labs/vms/san/luns/data1.img").read_bytes())

    with batch(tmp_path) as cli:
        if start == "restore":
            cli.run(f"cluster restore {home}/vms-backup.sqlite --force --name vms")
        lab = cli.run("up --name vms")
        _check_vms(cli, before)
        _check_history(cli, before, lab["api"])
        _check_disks(cli, before, volume["/writer/disk1.vhd"], tmp_path)
        cli.run("vm start memo")
        assert f"{NOTE} twice" in hvlab(tmp_path, "vm", "console", "memo", text=" twice?")
        assert hvlab(tmp_path, "vm", "ssh", "web", "--", "cat /data/note") == f"{NOTE}\n"


def _check_same_vm(old, new):
    assert_kept(key_paths(old), key_paths(new))
    assert_kept(leaves({key: old[key] for key in SETTINGS.split()}), leaves(new))


def _check_vms(cli, before):
    # A ledger that had lost its disk would count from 1 again.
    assert wait_for_steps(cli, "solo")["steps"] >= before["vm show solo"]["steps"]
    for name, node in (("solo", "node2"), ("scratch", "node1")):
        assert cli.until(f"vm show {name}", lambda vm: vm["running"])["node"] == node
    wait_for_steps(cli, "web")
    assert {vm["name"] for vm in cli.run("vm list")} == set(VMS)
    for name in VMS:
        _check_same_vm(before[f"vm show {name}"], cli.run(f"vm show {name}"))


def _as_stored(row):
    return {**row, "id": row["stored_id"]} if "stored_id" in row else row


def _check_records(cli, before):
    for line in ("migrations", "events --after 0"):
        # That sentence is not stored. It is a message, written anew for each answer.
        stored = (leaf for leaf in leaves(before[line]) if ".explained.message = " not in leaf)
        rows = cli.run(line)
        assert_kept(stored, leaves([_as_stored(row) for row in rows]))


def _check_history(cli, before, api):
    """The retention has deleted the first of three migrations, but the metrics still count it."""
    _check_records(cli, before)
    starts = cli.run("events --after 0 --id 20413")
    assert [event["stored_id"] for event in starts] == [20417] * len(starts) != []
    with get(f"{api}/metrics") as response:
        assert b'hvlab_migrations_total{outcome="completed"} 3' in response.read()


def _check_disks(cli, before, written, folder):
    """Attach the detached disks to a VM with the deleted one's name, and start VMs that are off."""
    assert_kept(leaves(before["vhd list"]), leaves(cli.run("vhd list")))
    run_all(
        cli,
        f"""
        vm create writer {SMALL} --volume Volume1 --off
        vm add-disk writer --path Volume1/writer/disk1.vhd
        vm add-disk writer --path Volume1/blank.vhd
        vm start writer
        vm start unstarted
        vm start grown
        """,
    )
    assert cli.run("vm show writer")["epoch"] > 1
    wait_for_steps(cli, "unstarted")
    assert wait_for_steps(cli, "grown")["steps"] >= 20
    run_all(cli, f"vm stop writer\nvm export writer {folder}/exports")
    disks = {path.read_bytes()[:-512] for path in folder.glob("exports/writer/*.vhd")}
    assert disks == {written[:-512], bytes(2**20)}


@needs_rights
@pytest.mark.parametrize("release", ["c04dfc88", *SINCE_0_2])
def test_host_folder_starts_with_its_secrets_and_its_vm(release, tmp_path):
    site = unpack_files(tmp_path, "site", release=release) / "site"
    before = read_answers(tmp_path / "site-answers.json")
    renewed = ("cert.pem", "key.pem", "env")
    kept = {p: p.read_bytes() for p in site.rglob("*") if p.is_file() and p.name not in renewed}
    manifest = kept.pop(site / "alpha/host.json")

    with one_host(tmp_path) as run:
        run("hosts init hosts.yaml site")  # the stored certificates expire
        assert [path for path, data in kept.items() if path.read_bytes() != data] == []
        (site / "alpha/host.json").write_bytes(manifest)
        started = run(f"hosts start {site}/alpha", "ssh alpha")
        run("topology form hosts.yaml --wait 2min")
        run("vm start books")
        shown = wait_for_books(run)
        stopped = run(f"hosts stop {site}/alpha", "ssh alpha")

    _check_same_vm(before["vm show books"], shown)
    assert shown["steps"] >= before["vm show books"]["steps"]
    assert_kept(key_paths(before["hosts start"]), key_paths(started))
    assert_kept(key_paths(before["hosts stop"]), key_paths(stopped))


@pytest.mark.parametrize("release", SINCE_0_2)
def test_2022_lab_keeps_its_checkpoints_local_storage_and_rules(release, tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    home = unpack_files(tmp_path / "home", "labs/ws2022/", "ws2022-", release=release)
    before = read_answers(home / "ws2022-answers.json")

    with batch(tmp_path) as cli:
        cli.run("up --name ws2022")
        cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
        for line in LISTS_2022:
            assert_kept(leaves(before[line]), leaves(cli.run(line)))
        for name in ("tree", "local", "clone"):  # the set of clone starts after that of tree
            old, new = before[f"vm show {name}"], cli.run(f"vm show {name}")
            _check_same_vm(old, new)
            devices = {key: old[key] for key in ("adapters", "drives", "tags", "version")}
            assert_kept(leaves(devices), leaves(new))
            cli.run(f"vm start {name}")
            assert wait_for_steps(cli, name)["steps"] >= LEDGER_ENTRIES_MIN
        for name in ("tree", "local"):
            cli.run(f"checkpoint apply {name} first")
            assert wait_for_steps(cli, name)["steps"] >= LEDGER_ENTRIES_MIN
        assert {vm["name"] for vm in cli.run("vm list")} == set(VMS_2022)


@pytest.mark.parametrize("release", SINCE_0_3)
def test_strict_lab_keeps_each_kind_of_disk(release, tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    home = unpack_files(tmp_path / "home", "labs/strict/", "strict-", release=release)
    before = read_answers(home / "strict-answers.json")
    image = home / "labs/strict/san/luns/data1.img"
    unlisted, _ = TWIN_FILES
    unlisted_bytes = files_on_volume(image.read_bytes())[unlisted]

    with batch(tmp_path) as cli:
        cli.run("up --name strict")
        cli.until("csv show Volume1", lambda volume: volume["state"] == "direct")
        assert cli.run("cluster list")["clusters"][0]["strict"]
        disks = {disk["path"]: disk for disk in cli.run("vhd list")}
        for disk in before["vhd list"]:
            assert_kept(leaves(disk), leaves(disks[disk["path"]]))
        checkpoints = "checkpoint list dynamic"
        assert_kept(leaves(before[checkpoints]), leaves(cli.run(checkpoints)))
        for name in VMS_STRICT:
            _check_same_vm(before[f"vm show {name}"], cli.run(f"vm show {name}"))
            cli.run(f"vm start {name}")
            least = 20 if name == "street" else LEDGER_ENTRIES_MIN
            assert wait_for_steps(cli, name)["steps"] >= least
        cli.run("checkpoint apply dynamic first")
        assert wait_for_steps(cli, "dynamic")["steps"] >= LEDGER_ENTRIES_MIN
        cli.run("down --keep")

    if release == "f417ab1f":  # later releases have no twin, and `street` writes to this file
        assert files_on_volume(image.read_bytes())[unlisted] == unlisted_bytes


@pytest.fixture(scope="module")
def own_network(tmp_path_factory):
    """A batch with its folder, in a network namespace. Its labs share one fork server."""
    folder = tmp_path_factory.mktemp("own-network")
    with batch(folder, OWN_NETWORK) as cli:
        yield cli, folder


@needs_rights
@pytest.mark.skipif(shutil.which("etcd") is None, reason="needs the package etcd-server")
@pytest.mark.parametrize("release", SINCE_0_2)
def test_etcd_store_keeps_its_vms_history_and_tombstones(release, own_network, failure_logs):
    cli, folder = own_network  # the members' data has their ports
    failure_logs.append(folder)
    cli.run("down --all --yes")
    shutil.rmtree(folder / "home/labs/etcd", ignore_errors=True)
    home = unpack_files(folder / "home", "labs/etcd/", "etcd-", release=release)
    before = read_answers(home / "etcd-answers.json")

    cli.run("up --name etcd")
    _check_same_vm(before["vm show kept"], cli.run("vm show kept"))
    _check_records(cli, before)
    run_all(cli, f"vm start kept\nvm create gone {SMALL}")

    assert cli.run("vm show kept")["node"] == "node2"
    assert cli.run("vm show gone")["epoch"] > 1
    cli.run("down --keep")


@pytest.mark.parametrize("release", SINCE_0_2)
def test_interrupted_experiment_does_only_its_missing_runs(release, tmp_path):
    """The journal has a hash of the cases and the topology, which a new field must not change."""
    folder = unpack_files(tmp_path, "experiment/", release=release) / "experiment"
    before = json.loads((folder / "sweep-results/experiment.json").read_text())
    journal = (folder / "sweep-results/runs.jsonl").read_bytes()

    results = json.loads(
        hvlab(
            tmp_path,
            "experiment",
            folder / "sweep.yaml",
            "--output",
            folder / "sweep-results",
            "--json",
        )
    )

    assert [run["repeat"] for run in before["migrations"]] == [1, 1]
    assert [run["repeat"] for run in results["migrations"]] == [1, 1, 2, 2]
    # Runs of another version are no repeats, so they are set aside whole, and done again.
    assert (folder / "sweep-results/runs-1.jsonl").read_bytes() == journal


@pytest.mark.parametrize("release", SINCE_0_5)
def test_lab_with_active_faults_resumes_without_them(release, tmp_path, failure_logs):
    failure_logs.append(tmp_path)
    lab = unpack_files(tmp_path / "home", "labs/faulty/", release=release) / "labs/faulty"
    assert (lab / "nodes/node2/vms/books.json").is_dir()  # `storage-fails` has blocked it

    with batch(tmp_path) as cli:
        cli.run("up --name faulty")

        assert cli.run("fault list")["faults"] == []
        assert [path.name for path in (lab / "witness").iterdir()] == ["quorum1"]
        cli.until("node list", lambda nodes: all(node["state"] == "Up" for node in nodes))
        books = wait_for_steps(cli, "books")
        assert books["steps"] >= LEDGER_ENTRIES_MIN
        if books["node"] != "node2":
            assert cli.run("migrate books --to node2")["outcome"] == "completed"


@pytest.mark.parametrize("release", SINCE_0_5)
def test_saved_measurements_are_compared_with_their_figures(release, tmp_path):
    unpack_files(tmp_path, "measurements", release=release)
    before = json.loads((tmp_path / "measurements-answers.json").read_text())

    with batch(tmp_path / "measurements") as cli:
        for name in before:
            _, compared = cli.ask(f"compare {name} {name}")

            assert_kept(key_paths(before[name]), key_paths(compared))
            for old, new in zip(before[name]["rows"], compared["rows"], strict=True):
                assert new["case"] == old["case"]
                assert new["old_runs"] == old["old_runs"]
                assert new["old"] == pytest.approx(old["old"])


@pytest.mark.parametrize("release", SINCE_0_5)
def test_saved_experiment_is_compared_with_a_new_run_of_its_file(release, tmp_path):
    folder = unpack_files(tmp_path, "measurements", release=release) / "measurements"
    file = folder / "links.yaml"
    file.write_text(f"repeats: 1\nwarmup: 0\n{file.read_text()}")
    hvlab(tmp_path, "experiment", file, "--output", folder / "new")

    with batch(folder) as cli:
        _, compared = cli.ask("compare links new")

    assert compared["results"] == ["copy_s", "blackout_s", "wire_bytes"]
    assert all(row["ratio"] for row in compared["rows"])


def rows_with_revisions(path):
    with contextlib.closing(sqlite3.connect(path)) as db:
        rows = db.execute("SELECT key, revision, value FROM rows").fetchall()
    return {key: (revision, value and msgpack.unpackb(value)) for key, revision, value in rows}
