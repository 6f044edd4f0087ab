"""Linux VMs as the targets of link faults."""

import pytest

from cli.errors import UsageError
from lab.common.errors import LabError
from lab.faults.active import ActiveFaults
from lab.faults.network import LinkFault, Partition
from lab.faults.vm_targets import linux_vms
from lab.net.fabric.cuts import describe_cut
from lab.net.netns import records
from lab.process.home import LabRecord

HOSTS = ["node1", "node2"]
ADDRESSES = {"db1": "10.0.1.254", "db2": "10.0.1.253", "db3": "10.0.1.252"}
LINUX = {
    name: {"name": name, "guest": "linux", "address": address, "folder": name, "seed": 1}
    for name, address in ADDRESSES.items()
}
VMS = [
    *LINUX.values(),
    {"name": "web", "guest": "synthetic", "address": "10.0.1.251"},
    {"name": "node2", "guest": "synthetic", "address": ""},
    {"name": "unplugged", "guest": "linux", "address": ""},
]


@pytest.fixture(params=["loopback", "supervised"])
def lab(request, tmp_path):
    return LabRecord(
        name="tiny",
        fabric=request.param,
        api="",
        state_dir=tmp_path,
        boot_id="",
        nodes=(),
        coordinators=(),
    )


def on_vms(fault):
    fault.vms = LINUX
    return fault


def test_vm_is_found_in_any_case():
    assert linux_vms(["DB1"], HOSTS, VMS) == LINUX


def test_host_hides_a_vm_of_its_name():
    assert linux_vms(["node2"], HOSTS, VMS) == {}


@pytest.mark.parametrize(
    ("names", "remedy"),
    [
        (["db1", "db22"], "db22.*db2"),
        (["web"], "--guest linux"),
        (["unplugged"], "its node"),
        (["db1", "node1"], "only hosts, or only VMs"),
    ],
)
def test_wrong_target_is_refused_with_a_remedy(names, remedy):
    with pytest.raises(LabError, match=remedy):
        linux_vms(names, HOSTS, VMS)


def test_single_group_is_cut_off_from_the_other_linux_vms(lab):
    rules = on_vms(Partition(lab, "DB1")).rules

    assert list(map(describe_cut, rules)) == ["db1 with db2", "db1 with db3"]


@pytest.mark.parametrize(
    ("groups", "options", "remedy"),
    [
        ("db1,db2,db3", {}, "two groups"),
        ("db1 DB1", {}, "without a common"),
        ("db1", {"network": "lan"}, "leave out --network"),
        ("db1", {"traffic_class": "client"}, "--class"),
    ],
)
def test_partition_that_cannot_apply_is_refused(lab, groups, options, remedy):
    with pytest.raises(UsageError, match=remedy):
        on_vms(Partition(lab, groups, **options)).check()


async def test_faults_need_no_relay_and_are_healed_one_by_one(lab):
    active = ActiveFaults(lab)
    older = on_vms(LinkFault(lab, "db1", delay_s=0.1))
    older_id = await active.inject("delay", "db1", [older])
    newer_id = await active.inject("delay", "db1", [on_vms(LinkFault(lab, "db1", delay_s=0.2))])

    await active.heal([newer_id])

    assert [fault.id for fault in (await active.current()).faults] == [older_id]
    assert records.all_cuts(lab.state_dir) == older.rules
    assert records.cuts(lab.state_dir) == ()
    assert not await active.has_hit(older_id)
