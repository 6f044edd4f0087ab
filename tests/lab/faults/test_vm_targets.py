"""Linux VMs as the targets of link faults."""

import pytest

from cli.errors import UsageError
from lab.common.errors import LabError
from lab.faults.active import ActiveFaults
from lab.faults.network import LinkFault, Partition
from lab.faults.vm_targets import SwitchTarget, switch_targets
from lab.net.fabric.client_registry import register, running_clients
from lab.net.fabric.cuts import describe_cut
from lab.net.netns import records
from lab.process.home import LabRecord
from protocol.client.named_clients import ClientEntry

HOSTS = ["node1", "node2"]
ADDRESSES = {"db1": "10.0.1.254", "db2": "10.0.1.253", "db3": "10.0.1.252"}
LINUX = {
    name: {"name": name, "guest": "linux", "address": address, "folder": name, "seed": 1}
    for name, address in ADDRESSES.items()
}
TARGETS = {name: SwitchTarget(address, f"{name}/1") for name, address in ADDRESSES.items()}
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
    fault.vms = TARGETS
    return fault


def test_vm_is_found_in_any_case():
    assert switch_targets(["DB1"], HOSTS, VMS) == TARGETS


def test_host_hides_a_vm_of_its_name():
    assert switch_targets(["node2"], HOSTS, VMS) == {}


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
        switch_targets(names, HOSTS, VMS)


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


def client(lab, name):
    return register(lab.state_dir, name, ["10.0.1.128", "10.0.1.127"], ClientEntry())


def with_clients(fault):
    fault.vms = switch_targets(["db1"], HOSTS, VMS, running_clients(fault.lab.state_dir))
    return fault


def test_client_is_on_one_side_of_a_partition(lab):
    with client(lab, "left"):
        rules = with_clients(Partition(lab, "db1,LEFT db2")).rules

    assert list(map(describe_cut, rules)) == ["db1 with db2", "left with db2"]


def test_single_group_leaves_the_other_clients_connected(lab):
    with client(lab, "left"):
        rules = with_clients(Partition(lab, "db1")).rules

    assert list(map(describe_cut, rules)) == ["db1 with db2", "db1 with db3"]


def test_name_of_both_a_vm_and_a_client_is_refused(lab):
    with client(lab, "DB1"):
        with pytest.raises(LabError, match="db1 is both"):
            with_clients(LinkFault(lab, "db1"))
        assert switch_targets(["db2"], HOSTS, VMS, running_clients(lab.state_dir)) == TARGETS


async def test_faults_of_a_client_end_with_it(lab):
    faults = ActiveFaults(lab)
    with client(lab, "left"):
        await faults.inject("isolate", "left", [with_clients(LinkFault(lab, "left"))])
        partition = with_clients(Partition(lab, "db1,left db2"))
        await faults.inject("partition", "db1,left db2", [partition])

    with client(lab, "left"):  # it has the same address
        listing = await faults.current()
        rules = records.all_cuts(lab.state_dir)

    assert [fault.name for fault in listing.faults] == ["partition"]
    assert list(map(describe_cut, rules)) == ["db1 with db2"]
    assert listing.history[-1]["change"] == "ended"
