"""Each request has exactly its effect on disks, checkpoints, adapters and rules (I44).

A case has the requests, what a correct cluster then shows, and one thing that a faulty one shows.
"""

from dataclasses import replace

import pytest

from lab.verify.checker.model.check import check_fields
from lab.verify.checker.model.fields import NO_MAC
from lab.verify.checker.model.state import KINDS
from lab.verify.checker.record import Fault, Reading, Shown
from tests.lab.verify.checker.lines import OBSERVED, asked, done, record, violations

VM = ("vm", "vm1")
NODE = ("node", "n1")
RULE = ("affinity rule", "apart")
FIRST = ("vhd", "v1/vm1/a.vhd")
SECOND = ("vhd", "v1/vm1/b.vhd")
MAC = "00155D010001"
DISK = {"size_bytes": 512, "kind": "fixed", "parent": "", "vm": "vm1", "missing": False}
OBJECTS = {
    VM: {
        "name": "vm1",
        "seed": 7,
        "notes": "",
        "processor_limit": 100,
        "home": "v1",
        "folder": "vm1",
        "disks": (FIRST[1], SECOND[1]),
        "checkpoints": ("a", "b"),
        "checkpoint.a.name": "early",
        "checkpoint.a.parent": None,
        "checkpoint.b.name": "late",
        "checkpoint.b.parent": "a",
        "parent_checkpoint_id": "b",
        "adapter.numbers": ("1", "2"),
        "adapter.1.name": "front",
        "adapter.1.mac": MAC,
        "adapter.1.vlan_mode": "Untagged",
        "adapter.1.vlan_id": 0,
        "adapter.2.name": "back",
        "adapter.2.mac": NO_MAC,
    },
    FIRST: DISK | {"has_file": True},
    SECOND: DISK,
    NODE: {"name": "n1", "paused": False, "switches": ("lan",), "switch.lan.notes": "x"},
    RULE: {"name": "apart", "groups": ("other", "vm1")},
    ("volume", "v1"): {"name": "V1"},
    ("volume", "v2"): {"name": "V2"},
}


def read(at, changes=None, more=None):
    """Return a reading in which these fields differ from `OBJECTS`. None stands for no object."""
    lines = [
        Shown(
            at=at,
            kind=key[0],
            name=key[1],
            fields={} if fields is None else OBJECTS.get(key, {}) | fields,
            **(more or {}).get(key, {}),
        )
        for key, fields in (changes or {}).items()
    ]
    return [*lines, Reading(at=at, began_s=at - 0.1, continues=at > 1, kinds=KINDS)]


def ask(operation, subject="vm1", at=2.0, **body):
    body = {name.replace("reply_", "reply."): value for name, value in body.items()}
    return done(operation, subject, at=at, body=body)


def job(name, outcome="completed", subject=""):
    return {VM: {"jobs": {name: (outcome, subject)}}}


def found(*lines):
    start = read(1.0, {key: {} for key in OBJECTS})
    return [example.text for example in violations(check_fields(record(*OBSERVED, *start, *lines)))]


MOVE = ask("moveStorage", to="V2", disk_paths=(), reply_move=1)
MOVED = {
    VM: {"home": "v2", "disks": ("v2/vm1/a.vhd", "v2/vm1/b.vhd")},
    FIRST: None,
    SECOND: None,
    ("vhd", "v2/vm1/a.vhd"): DISK,
    ("vhd", "v2/vm1/b.vhd"): DISK,
}
WITH_THIRD = {"checkpoints": ("a", "b", "c"), "parent_checkpoint_id": "c"}
REVERT = [
    ask("createCheckpoint", reply_job=1),
    *read(3.0, {VM: WITH_THIRD}, job("job 1", subject="c")),
    ask("setVm", at=4.0, processor_limit=10, notes="kept"),
    ask("applyCheckpoint", at=5.0, checkpoint="c", reply_job=2),
]
IMPORT = [
    ask("exportVm", folder="/out"),
    ask(
        "importVm",
        "",
        at=3.0,
        name="copy",
        folder="/out/vm1",
        seed=7,
        memory=4096,
        adapter_changes=(),
        reply_transfer=2,
    ),
]
COPY = ("vm", "copy")

CASES = {
    "resize": (
        [ask("resizeVhd", "", path=r"C:\ClusterStorage\V1\vm1\A.vhd", size=1024)],
        {FIRST: {"size_bytes": 1024}},
        {FIRST: {"size_bytes": 1536}},
        None,
    ),
    "detach a disk": (
        [ask("removeVmDisk", number="1", delete_file=False)],
        {VM: {"disks": (SECOND[1],)}, FIRST: {"vm": ""}},
        {FIRST: None},
        None,
    ),
    "delete a VM with its disks": (
        [ask("deleteVm", keep_disks=False)],
        {VM: None, FIRST: None, SECOND: None, RULE: {"groups": ("other",)}},
        {SECOND: {"vm": ""}},
        None,
    ),
    "rename a member of a rule": (
        [ask("renameVm", name="db")],
        {
            VM: None,
            ("vm", "db"): OBJECTS[VM] | {"name": "db"},
            FIRST: {"vm": "db"},
            SECOND: {"vm": "db"},
            RULE: {"groups": ("db", "other")},
        },
        {RULE: {"groups": ("other",)}},
        None,
    ),
    "move the storage": ([MOVE], MOVED, {SECOND: {}}, job("move 1")),
    "migrate with the storage": (
        [ask("migrateVm", to="n2", storage="V2", disk_paths=())],
        MOVED,
        {VM: {"disks": MOVED[VM]["disks"]}},
        job("move 1"),
    ),
    "create a VM under an earlier name": (
        [ask("createVm", "copy", name="copy", volume="V2")],
        {COPY: {"name": "copy", "home": "v2", "group.Priority": 2000}},
        {COPY: {"name": "copy", "home": "v2", "group.Priority": 0}},
        None,
    ),
    "fail to move the storage": ([MOVE], {VM: {}}, {VM: {"home": "v2"}}, job("move 1", "failed")),
    "delete a checkpoint": (
        [ask("deleteCheckpoint", checkpoint="EARLY", subtree=False, reply_job=1)],
        {VM: {"checkpoints": ("b",), "checkpoint.b.parent": None}},
        {VM: {"checkpoints": ()}},
        job("job 1"),
    ),
    "revert": (
        REVERT,
        {VM: WITH_THIRD | {"notes": "kept"}},
        {VM: WITH_THIRD | {"notes": "kept", "processor_limit": 10}},
        job("job 2"),
    ),
    "import": (
        IMPORT,
        {COPY: {"name": "copy", "processor_limit": 100}},
        {COPY: {"name": "copy", "processor_limit": 10}},
        {COPY: {"jobs": {"transfer 2": ("completed", "")}}},
    ),
    "set a VLAN by the adapter's name": (
        [ask("setAdapter", adapter="Front", vlan_id=5)],
        {VM: {"adapter.1.vlan_id": 5, "adapter.1.vlan_mode": "Access"}},
        {VM: {"adapter.1.vlan_id": 5}},
        None,
    ),
    "remove an adapter": (
        [ask("removeAdapter", adapter="2")],
        {VM: {"adapter.numbers": ("1",)}},
        {VM: {"adapter.numbers": ("1",), "adapter.1.mac": NO_MAC}},
        None,
    ),
    "start with a new MAC address": (
        [ask("startVm")],
        {VM: {"adapter.2.mac": "00155D010002"}},
        {VM: {"adapter.1.mac": "00155D010002"}},
        None,
    ),
    "rename a switch": (
        [ask("setSwitch", "n1.example.com", switch="LAN", name="wan")],
        {NODE: {"switches": ("wan",), "switch.wan.notes": "x"}},
        {NODE: {"switches": ("wan",), "switch.wan.notes": ""}},
        None,
    ),
    "pause a node": ([ask("pauseNode", "n1")], {NODE: {"paused": True}}, {NODE: {}}, None),
    "evict a node": ([ask("evictNode", "n1")], {NODE: None}, {VM: {"notes": "lost"}}, None),
}


@pytest.mark.parametrize("case", CASES)
def test_correct_result_is_no_violation(case):
    requests, right, _, more = CASES[case]

    assert not found(*requests, *read(9.0, right, more))


@pytest.mark.parametrize("case", CASES)
def test_wrong_result_is_a_violation(case):
    requests, right, wrong, more = CASES[case]

    assert found(*requests, *read(9.0, right | wrong, more))


def test_job_that_is_under_way_may_show_either_state():
    busy = read(3.0, {VM: {}}, {VM: {"is_busy": True}})

    assert not found(MOVE, *busy, *read(9.0, MOVED, job("move 1")))


def test_job_whose_outcome_was_not_read_leaves_its_fields_open():
    assert not found(MOVE, *read(9.0, {VM: {}}))


def test_concurrent_removals_may_come_in_either_order():
    first = replace(ask("removeVmDisk", number="2", delete_file=False), ended_s=3.0)
    second = ask("removeVmDisk", at=2.5, number="1", delete_file=False)
    detached = {VM: {"disks": ()}, FIRST: {"vm": ""}, SECOND: {"vm": ""}}

    assert not found(first, second, *read(9.0, detached))


def test_value_is_not_derived_from_one_that_is_in_doubt():
    unknown = asked("removeVmDisk", at=2.0, body={"number": "1", "delete_file": False})
    known = ask("removeVmDisk", at=3.0, number="1", delete_file=False)
    detached = {VM: {"disks": ()}, FIRST: {"vm": ""}, SECOND: {"vm": ""}}

    assert not found(unknown, known, *read(9.0, detached))


def test_request_of_an_older_journal_leaves_its_fields_open():
    assert not found(ask("setAffinityRule", "apart"), *read(9.0, {RULE: {"groups": ()}}))


def test_file_that_the_cluster_did_not_know_may_turn_up():
    assert not found(*read(9.0, {("vhd", "v1/found.vhd"): DISK}))


def test_duplicate_address_names_both_vms():
    create = ask("createVm", "copy", name="copy")

    (text,) = found(create, *read(9.0, {COPY: {"name": "copy", "adapter.1.mac": MAC}}))

    assert f"vm copy has the address {MAC}, but so has vm1" in text


BEHIND = read(3.0, {VM: {}}, {VM: {"applied": {"worker processor_limit": 10}}})
DELETE = [
    ask("removeVmDisk", number="1", delete_file=True),
    *read(3.0, {VM: {"disks": (SECOND[1],)}, FIRST: None}),
]


def with_file(at, key, fields, exists):
    return read(at, {key: fields}, {key: {"applied": {"file exists": exists}}})


@pytest.mark.parametrize(
    ("lines", "text"),
    [
        ([*BEHIND, *read(9.0)], "has processor_limit = 10 in its worker, but should have 100"),
        (with_file(9.0, FIRST, {}, False), "vhd v1/vm1/a.vhd has no file"),
        ([*DELETE, *with_file(30.0, FIRST, None, True)], "still has its file: removeVmDisk vm1"),
    ],
)
def test_worker_or_file_that_differs_from_the_api_is_a_violation(lines, text):
    (violation,) = found(*lines)

    assert text in violation


@pytest.mark.parametrize(
    "lines",
    [
        [*BEHIND, *read(4.0), *read(9.0, {VM: {}})],
        [Fault(at=2.0, id=1, text="pause n1", began_s=2.0), *BEHIND, *read(9.0)],
        with_file(9.0, SECOND, {}, False),
        [*DELETE, *with_file(5.0, FIRST, None, True)],
    ],
    ids=["briefly", "during a fault", "before the first start", "during the clean-up"],
)
def test_worker_or_file_may_be_behind(lines):
    assert not found(*lines)
