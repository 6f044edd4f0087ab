"""Files written by the released commits open, and nothing in them is dropped."""

import dataclasses
import json
import shutil
import sqlite3
import uuid
import zlib
from contextlib import closing

import msgpack
import pytest
import yaml

from agent.io.state_dir import StateFolder
from agent.storage.csvfs.recovery import metadata_reads
from agent.storage.vhd.locators import resolve_locator
from agent.vm.configuration import identity_key, read_identities
from agent.vm.qemu.device_state import decode_state
from agent.vm.qemu.io.listened_ports import ListenedPorts
from agent.witness.io.folder import WitnessFolder
from agent.witness.io.folder_db_copy import CopyFolder
from agent.witness.lun_layout import RECORDS_BYTES, copy_offset, newest_version, parse_copy_header
from agent.witness.record import pack_record, unpack_record
from coordinator.history.summary import SUMMARY, Summary
from coordinator.properties import PROPERTIES
from coordinator.store import database
from coordinator.store.cache import StoreCache
from coordinator.store.io.sqlite import SqliteStore
from coordinator.store.io.sqlite_check import check_store
from coordinator.store.upgrade import upgrade_row
from lab.bench.experiment.saved import read_saved
from lab.common.errors import LabError
from lab.deploy.kept_vms import read_kept
from lab.faults.listing import Listing
from lab.process.home import read_record as read_lab
from lab.topology.topology import load_topology, parse_topology
from lab.topology.unemulated import require_emulated
from lab.verify.checker.evidence import overall_verdict
from lab.verify.checker.finding import Verdict
from lab.verify.checker.model.check import check_fields
from lab.verify.checker.record import read_record, serialize_line
from protocol.names import DEVICE_STATE_BYTES
from protocol.renamed_fields import MIGRATION_FIELDS, with_current_names
from protocol.traces.io.files import load_trace
from protocol.vm_files import VhdPath, child_record_path, recorded_parent
from protocol.windows.personalities import Personality
from san.reservation_record import read_record as read_reservations
from san.reservation_record import write_record as write_reservations
from tests.compatibility.live.edited_lab import VMS_EDITED
from tests.compatibility.live.renamed_lab import FAULT_LIST, RECORD, VMS_RENAMED
from tests.compatibility.live.samples import (
    MEMO_PROGRAM,
    NOTE,
    TWIN_FILES,
    VMS,
    VMS_2022,
    VMS_STRICT,
)
from tests.compatibility.pins import (
    OLDEST,
    RELEASES,
    SINCE_0_2,
    SINCE_0_3,
    SINCE_0_5,
    SINCE_0_6,
    SINCE_0_7,
    SINCE_0_8,
    SINCE_0_9,
    assert_kept,
    leaves,
    unpack_files,
)
from tests.support.compatibility.stored import BLOCK, files_on_volume, superblock_of
from windows.importing.cluster import import_cluster
from windows.importing.collected import load_collected

COMMON_ROWS = {"cluster", "view", "counter", "node", "vm", "attempt", "event"}
PLAIN_ROWS = {
    "deleted",
    "group",
    "network",
    "migration-networks",
    "evicted",
    "queued",
    "validation",
}
STORES = {
    "backup.sqlite": ("plain", {"a", "slow", "web"}, PLAIN_ROWS),
    "labs/plain/coordinator/coordinator.sqlite": ("plain", {"a", "slow", "web"}, PLAIN_ROWS),
    "labs/san/coordinator/coordinator.sqlite": (
        "san",
        {"off1", "run1", "saved1"},
        {"disk", "gone-disk", "left"},
    ),
}
VM_STORES = ("labs/vms/coordinator/coordinator.sqlite", "vms-backup.sqlite")
NOT_PARSED = ("event/", "term", "secret")
"""Rows that the coordinator uses as plain data."""

UNUSED_FIELD = ".group/a.configuration_online_at = 4"
"""The one value that the upgrade removes. Only `c04dfc88` has written or used it."""


@pytest.fixture(scope="module")
def releases(tmp_path_factory):
    folder = tmp_path_factory.mktemp("released")
    yield {release: unpack_files(folder / release, "", release=release) for release in RELEASES}
    shutil.rmtree(folder)


@pytest.fixture(params=RELEASES)
def files(request, releases):
    return releases[request.param]


def stored_rows(path):
    with closing(sqlite3.connect(path)) as connection:
        rows = connection.execute("SELECT key, value FROM rows WHERE value IS NOT NULL")
        return {key: msgpack.unpackb(value, strict_map_key=False) for key, value in rows}


def written_again(book):
    """Every row as this version would store it after reading it."""
    rows = database.export_rows(book)
    rows |= {f"left/{key}": row.data() for key, row in book.orphaned_files.items()}
    return rows | {f"validation/{key:06d}": row.data for key, row in book.validations.items()}


@pytest.mark.parametrize("name", STORES)
@pytest.mark.parametrize("release", RELEASES)
def test_every_field_of_every_stored_row_is_read(release, name, releases):
    cluster, vms, kinds = STORES[name]
    later = {"b"} if cluster == "plain" and release != OLDEST else set()
    check_rows(releases[release] / name, cluster, vms | later, kinds)


@pytest.mark.parametrize("name", VM_STORES)
def test_rows_of_linux_guests_detached_disks_and_history_are_read(name, releases):
    check_rows(releases["c04dfc88"] / name, "vms", set(VMS), {"deleted", "vhd", SUMMARY})


@pytest.mark.parametrize("release", SINCE_0_2)
def test_rows_of_checkpoints_local_storage_and_placement_rules_are_read(release, releases):
    store = releases[release] / "labs/ws2022/coordinator/coordinator.sqlite"

    check_rows(store, "ws2022", set(VMS_2022), {"disk", "vhd", "group"})


@pytest.mark.parametrize("release", SINCE_0_3)
def test_rows_of_a_strict_lab_are_read(release, releases):
    store = releases[release] / "labs/strict/coordinator/coordinator.sqlite"

    check_rows(store, "strict", set(VMS_STRICT), {"disk", "vhd"}, COMMON_ROWS - {"attempt"})


@pytest.mark.parametrize("release", SINCE_0_6)
def test_rows_of_an_offline_volume_and_an_uncopied_disk_image_are_read(release, releases):
    store = releases[release] / "labs/stopped/coordinator/coordinator.sqlite"

    check_rows(store, "stopped", {"books", "memo"}, {"disk"})


@pytest.mark.parametrize("release", SINCE_0_7)
def test_rows_of_a_combined_workload_and_a_container_image_are_read(release, releases):
    store = releases[release] / "labs/edited/coordinator/coordinator.sqlite"

    check_rows(store, "edited", set(VMS_EDITED), {"disk"}, COMMON_ROWS - {"attempt"})


@pytest.mark.parametrize("release", SINCE_0_9)
def test_rows_of_steps_power_offs_and_overlapping_rounds_are_read(release, releases):
    store = releases[release] / "labs/renamed/coordinator/coordinator.sqlite"
    stored = "\n".join(leaves(stored_rows(store)))

    for field in ("carried_steps", "arrived_epoch", "powered_off_epoch", "overlap_s"):
        assert f".{field} = " in stored
    check_rows(store, "renamed", set(VMS_RENAMED), {"disk", "vhd"})


@pytest.mark.parametrize(("commit", "version"), [("6ce80739", 2), ("68282bdf", 3)])
def test_rows_of_each_later_version_are_read(tmp_path, commit, version):
    backup = unpack_files(tmp_path, "backup.sqlite", release=commit) / "backup.sqlite"

    with closing(sqlite3.connect(backup)) as connection:
        assert connection.execute("PRAGMA user_version").fetchone() == (version,)
    check_rows(backup, "upgraded", {"web"}, set())


def test_list_of_the_vms_to_resume_is_read_and_a_newer_one_is_refused(tmp_path):
    folder = unpack_files(tmp_path, "resume.json", release="4dc54e82")

    kept = read_kept(folder)

    assert [vm.is_paused for vm in kept.values()] == [False, True]
    text = (folder / "resume.json").read_text()
    (folder / "resume.json").write_text(text.replace('"format": 1', '"format": 2'))
    with pytest.raises(LabError, match=r"version 2.*version 1"):
        read_kept(folder)


def with_new_names(rows):
    """Return the rows with the field names of store version 3, and their values unchanged."""
    renamed = ("attempt/", "queued/", "validation/")
    return {
        key: with_current_names(row, MIGRATION_FIELDS) if key.startswith(renamed) else row
        for key, row in rows.items()
    }


def check_rows(path, cluster, vms, kinds, common=COMMON_ROWS):
    assert check_store(path).cluster == cluster
    rows = stored_rows(path)
    assert {key.partition("/")[0] for key in rows} >= common | kinds

    book = StoreCache()
    for key, value in rows.items():
        book.apply(key, 1, upgrade_row(key, value))

    assert book.vms.keys() == vms
    parsed = {key: value for key, value in rows.items() if not key.startswith(NOT_PARSED)}
    # `by` identifies the transaction that wrote a row. Each write replaces it.
    content = {key: {k: v for k, v in row.items() if k != "by"} for key, row in parsed.items()}
    summary = Summary.read(rows.get(SUMMARY)).data()
    written = written_again(book) | {SUMMARY: summary}
    assert_kept(set(leaves(with_new_names(content))) - {UNUSED_FIELD}, leaves(written))


async def test_upgrade_of_each_store_and_backup_loses_nothing(files, tmp_path):
    paths = sorted(files.rglob("*.sqlite"))
    assert paths
    for number, path in enumerate(paths):
        before = stored_rows(path)
        store = await SqliteStore.open(shutil.copy(path, tmp_path / f"{number}.sqlite"))
        after = {row.key: dict(row.value) for row in await store.range("", limit=len(before))}
        await store.close()

        assert after == {key: upgrade_row(key, value) for key, value in before.items()}
        for row in after.values():
            if "stored_id" in row:
                row["id"] = row["stored_id"]
        assert_kept(set(leaves(with_new_names(before))) - {UNUSED_FIELD}, leaves(after))


def test_volumes_hold_the_files_that_were_exported(files):
    contents = {}
    for name in ("data1", "data2"):
        contents |= files_on_volume((files / f"labs/san/san/luns/{name}.img").read_bytes())

    assert {"/off1/off1.json", "/run1/run1.json", "/saved1/saved/state.json"} <= contents.keys()
    assert json.loads(contents["/off1/off1.json"])["seed"] == 7
    for name in ("off1/disk1.vhd", "saved1/disk1.vhd", "saved1/saved/memory.vhd"):
        exported = (files / "exports" / name).read_bytes()[:-512]  # without the footer
        assert any(exported)
        assert contents[f"/{name}"][:-512] == exported, name


def test_volume_has_only_the_disks_that_a_vm_has_started_with(releases):
    files = files_on_volume((releases["c04dfc88"] / "labs/vms/san/luns/data1.img").read_bytes())

    disks = {path for path in files if path.endswith(".vhd")}
    folders = ("first", "grown", "memo", "web", "writer")
    assert disks == {"/memo/saved/memory.vhd", *(f"/{folder}/disk1.vhd" for folder in folders)}
    assert any(files["/writer/disk1.vhd"][:-512])
    assert files["/memo/disk1.vhd"].startswith(MEMO_PROGRAM)


@pytest.mark.parametrize("release", SINCE_0_6)
def test_mark_of_a_clean_unmount_saves_reading_the_journal(release, releases):
    image = (releases[release] / "labs/stopped/san/luns/data1.img").read_bytes()
    superblock = superblock_of(image)
    area = image[superblock.metadata.start * BLOCK : superblock.metadata.end * BLOCK]

    *_, journal = metadata_reads(superblock, area)

    assert sum(extent.blocks for extent in journal) == 2  # one in each mirror
    assert any(files_on_volume(image)["/books/disk1.vhd"][:-512])


def test_volume_keeps_two_files_whose_names_fold_alike(releases):
    image = releases["f417ab1f"] / "labs/strict/san/luns/data1.img"

    files = files_on_volume(image.read_bytes())

    first, second = (files[name][:-512] for name in TWIN_FILES)
    assert any(first)
    assert any(second)
    assert first != second


@pytest.mark.parametrize("name", VMS_STRICT)
def test_recorded_identity_is_found_for_each_kind_of_disk(name, releases):
    lab = releases["f40a36fa"] / "labs/strict"
    files = files_on_volume((lab / "san/luns/data1.img").read_bytes())
    cache = StoreCache()
    for key, value in stored_rows(lab / "coordinator/coordinator.sqlite").items():
        cache.apply(key, 1, upgrade_row(key, value))
    (disk,) = cache.vms[name].spec.disks

    identities = read_identities(files[f"/{name}/{name}.json"].decode())

    footer = files[f"/{disk.path}"][-512:]
    assert identities == {identity_key(disk): str(uuid.UUID(bytes=footer[68:84]))}


@pytest.mark.parametrize(
    ("parent", "folder"), [("base.vhdx", "child/"), ("dynamic/disk1.vhd", "dynamic/checkpoints/")]
)
def test_child_record_is_found_and_leads_to_the_child(parent, folder, releases):
    image = releases["f40a36fa"] / "labs/strict/san/luns/data1.img"
    files = files_on_volume(image.read_bytes())

    (record,) = (path for path in files if recorded_parent(path) == f"/{parent}")
    locator = files[record].decode()
    child = resolve_locator(VhdPath("Volume1", parent), locator)

    assert record == child_record_path(f"/{parent}", locator)
    assert child.path.startswith(f"/{folder}")
    assert child.path in files


def test_saved_guest_has_its_memory_and_device_state(releases):
    files = files_on_volume((releases["c04dfc88"] / "labs/vms/san/luns/data1.img").read_bytes())
    memory = files["/memo/saved/memory.vhd"][:-512]

    state = decode_state(memory[-DEVICE_STATE_BYTES:])

    assert memory[0x8000:].startswith(NOTE.encode())
    assert state.stream.startswith(b"QEVM")
    assert state.steps > 0


def test_witness_folder_has_its_record_and_database_copy(files):
    folder = files / "witness"

    version, record = WitnessFolder(folder).read()
    copy = CopyFolder(folder).newest()

    _, _, body = msgpack.unpackb((folder / f"record-{version}").read_bytes())
    assert pack_record(record) == msgpack.unpackb(body)
    snapshot = database.deserialize(copy.content, copy.name.term, copy.name.revision)
    assert snapshot.cluster == record.cluster
    _, rows = msgpack.unpackb(zlib.decompress(copy.content), strict_map_key=False)
    assert_kept(leaves(dict(rows)), leaves(database.export_rows(snapshot.cache)))


def test_witness_disk_has_its_record_and_database_copy(files):
    image = (files / "labs/san/san/luns/quorum1.img").read_bytes()

    version, body = newest_version(image[:RECORDS_BYTES])
    headings = [parse_copy_header(image[copy_offset(slot) :][:BLOCK]) for slot in (0, 1)]

    assert version > 0
    record = unpack_record(msgpack.unpackb(body))
    assert pack_record(record) == msgpack.unpackb(body)
    assert (
        record.cluster == check_store(files / "labs/san/coordinator/coordinator.sqlite").cluster_id
    )
    assert any(headings)


@pytest.mark.parametrize("lab", ["plain", "san"])
def test_node_record_is_saved_again_without_loss(lab, files, tmp_path):
    folder = shutil.copytree(files / f"labs/{lab}/nodes/node1", tmp_path / "node1")
    before = msgpack.unpackb((folder / "node.msgpack").read_bytes())
    assert before.pop("format") == 2
    assert before["cluster"]
    assert before["votes"]

    with closing(StateFolder(folder)) as state:
        state.save(state.load())

    assert_kept(leaves(before), leaves(msgpack.unpackb((folder / "node.msgpack").read_bytes())))


def test_reservations_are_read_whole(files):
    before = json.loads((files / "labs/san/san/luns/data1.img.reservations").read_text())
    assert len(before["registrations"]) == 2

    now = json.loads(json.dumps(write_reservations(read_reservations(before))))

    assert_kept(leaves(before), leaves(now))


@pytest.mark.parametrize(("name", "nodes"), [("plain", 3), ("san", 2)])
def test_lab_folder_is_read_whole(name, nodes, files):
    folder = files / "labs" / name
    before = json.loads((folder / "lab.json").read_text())
    assert before.pop("format") == 1

    record = read_lab(folder)

    now = json.loads(json.dumps(dataclasses.asdict(record), default=str))
    assert_kept(leaves(before), leaves(now))
    assert len(load_topology(folder / "topology.yaml").nodes) == len(record.nodes) == nodes


def read_number(text):
    """In JSON, 0 and 0.0 are the same number."""
    number = float(text)
    return int(number) if number.is_integer() else number


@pytest.mark.parametrize(
    ("release", "name"),
    [
        *((release, "record.jsonl") for release in RELEASES),
        *((release, "live-record.jsonl") for release in SINCE_0_6),
        *((release, RECORD) for release in SINCE_0_9),
    ],
)
def test_run_record_is_read_whole(release, name, releases):
    text = (releases[release] / name).read_text().splitlines(keepends=True)

    written = [serialize_line(line) for line in read_record(text).lines]

    before = [json.loads(line, parse_float=read_number) for line in text]
    now = [json.loads(line, parse_float=read_number) for line in written]
    assert {"lab", "guest", "attempt", "write", "access", "end"} <= {
        entry["what"] for entry in before
    }
    assert_kept(leaves(before), leaves(now))


def test_run_record_with_readings_is_read_whole_and_judged(tmp_path):
    name = "modelled-record.jsonl"
    path = unpack_files(tmp_path, name, release="b54f4143") / name
    text = path.read_text().splitlines(keepends=True)

    record = read_record(text)

    before = [json.loads(line, parse_float=read_number) for line in text]
    now = [json.loads(serialize_line(line), parse_float=read_number) for line in record.lines]
    assert_kept(leaves(before), leaves(now))
    *compared, lacking = check_fields(record)
    assert overall_verdict(compared) is Verdict.HOLDS
    assert lacking.subject == "the disks, checkpoints and switches"
    assert lacking.verdict is Verdict.NOT_CHECKED


@pytest.mark.parametrize("release", SINCE_0_2)
def test_collected_cluster_is_imported_as_it_was(release, releases):
    files = releases[release]
    answers = json.loads((files / "ws2022-answers.json").read_text())
    before = yaml.safe_load(answers["topology import collected.json"]["yaml"])

    cluster = load_collected(files / "collected.json")
    text, topology, _ = import_cluster(cluster, "collected.json")

    require_emulated(parse_topology(yaml.safe_dump(before, sort_keys=False)), "loopback")
    assert list(cluster.unknown_fields()) == []
    assert topology.vms.keys() == set(VMS_2022)
    now = yaml.safe_load(text)
    # An import leaves out a property that has the default, and a default can change.
    defaults = Personality(topology.personality).defaults(strict=topology.strict)
    for name in before["properties"]:
        now["properties"].setdefault(name, defaults.get(name, PROPERTIES[name].default))
    assert_kept(leaves(before), leaves(now))


@pytest.mark.parametrize("release", SINCE_0_3)
def test_imported_topology_keeps_its_condition(release, releases):
    files = releases[release]

    stored = load_topology(files / "degraded.yaml")
    _, again, _ = import_cluster(load_collected(files / "degraded.json"), "degraded.json")

    require_emulated(stored, "loopback")
    assert stored.strict
    assert list(stored.condition.down) == ["HV4"]
    assert list(stored.condition.paused) == ["HV3"]
    assert stored.condition.witness_failed
    assert list(stored.condition.failed_links["HV2"]) == ["csv"]
    assert len(stored.not_carried_over) == (5 if release in SINCE_0_8 else 4)  # its volume grew
    assert again.condition == stored.condition


@pytest.mark.parametrize("release", SINCE_0_2)
def test_trace_is_read_whole(release, releases):
    trace = load_trace(str(releases[release] / "trace.json"))

    assert (trace.memory_bytes, trace.in_use.tolist()) == (2**20, [[0, 256]])
    assert list(trace.ends_us) == [500_000, 1_000_000, 1_500_000]
    assert [ranges.tolist() for ranges in trace.writes] == [[[1, 2]], [[2, 4]], [[200, 201]]]


@pytest.mark.parametrize("release", SINCE_0_5)
def test_fault_list_is_read_with_each_kind_of_effect(release, releases):
    stored = json.loads((releases[release] / "faults.json").read_text())
    printed = json.loads((releases[release] / "faulty-answers.json").read_text())

    listing = Listing.load(stored)

    assert len({type(effect) for effect in listing.effects}) == 9
    stored, printed = with_current_names([stored, printed], {"way": "direction"})
    assert_kept(leaves(stored), leaves(listing.dump()))
    assert_kept(leaves(printed["faults"]), leaves([fault.public() for fault in listing.faults]))


@pytest.mark.parametrize("release", SINCE_0_9)
def test_fault_list_is_read_with_the_faults_inside_a_guest(release, releases):
    stored = json.loads((releases[release] / FAULT_LIST).read_text())

    listing = Listing.load(stored)

    kinds = {type(effect).__name__ for effect in listing.effects}
    assert kinds == {"ClockShift", "GuestFrozen", "ProgramKilled"}
    assert_kept(leaves(stored), leaves(listing.dump()))


@pytest.mark.parametrize("release", SINCE_0_9)
def test_ports_on_which_a_guest_has_listened_are_read(release, releases):
    lab = releases[release] / "labs/renamed"
    cache = StoreCache()
    for key, value in stored_rows(lab / "coordinator/coordinator.sqlite").items():
        cache.apply(key, 1, upgrade_row(key, value))
    (path,) = lab.glob("consoles/*.ports")

    assert ListenedPorts(path, cache.vms["app"].spec).read() == [8080]


@pytest.mark.parametrize("release", SINCE_0_9)
def test_journal_has_its_planned_runs_and_former_names(release, releases):
    saved = read_saved(releases[release] / "switched")

    assert saved.planned_runs == 4
    assert saved.former_names == {"link_delay=off": "link_delay=False"}
