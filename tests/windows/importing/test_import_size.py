"""A collected cluster that is too large for a topology."""

import re

import pytest

from lab.common.errors import TopologyError
from lab.topology.marked_yaml import FILE_CHARS_MAX
from tests.windows.importing.clusters import collected, disk, vm
from windows.importing.cluster import import_cluster
from windows.importing.collected import Cluster, Vm

MANY_DISKS = [disk(Volume="data")] * 60


def cluster_of(count, **fields):
    vms = [vm(f"vm{number:05}", "n1", 1, State="Off", **fields) for number in range(count)]
    return Cluster.model_validate(collected(VMs=vms))


def vms_that_fit(cluster):
    with pytest.raises(TopologyError, match=f"it has {len(cluster.vms):,} VMs") as refusal:
        import_cluster(cluster, "cluster.json")
    return int(re.search(r"about ([\d,]+)", str(refusal.value))[1].replace(",", ""))


def test_millions_of_vms_are_refused_from_a_sample():
    record = Vm.model_validate(vm("web", "n1", 1, State="Off"))
    cluster = cluster_of(0).model_copy(update={"vms": (record,) * 2_000_000})

    assert 1000 < vms_that_fit(cluster) < 20_000


@pytest.mark.slow
def test_as_many_vms_as_the_refusal_names_are_imported():
    count = vms_that_fit(cluster_of(620, Disks=MANY_DISKS))

    text, topology, _ = import_cluster(cluster_of(count, Disks=MANY_DISKS), "cluster.json")

    assert len(topology.vms) == count
    assert len(text) > FILE_CHARS_MAX / 2
