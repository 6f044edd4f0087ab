"""Linux VMs and virtual disks in a topology."""

import pytest

from lab.common.errors import TopologyError
from lab.topology.topology import dump_topology, load_topology, parse_topology

LAB = """\
name: lab
networks: {lan: {subnet: 10.0.1.0/24}}
nodes: {node1: {memory: 1GiB}}
"""
SAN = "san: {luns: [{name: data1, size: 1GiB, use: volume}]}\n"


def test_paths_are_relative_to_the_file_and_survive_a_dump(tmp_path):
    vm = "{guest: linux, memory: 64MiB, kernel: k/bzImage, disk_image: /data.img, disk: 8MiB}"
    (tmp_path / "lab.yaml").write_text(f"{LAB}{SAN}vms: {{web01: {vm}}}")

    topology = load_topology(tmp_path / "lab.yaml")

    web01 = topology.vms["web01"]
    assert (web01.kernel, web01.disk_image) == (str(tmp_path / "k/bzImage"), "/data.img")
    assert (web01.disk, web01.needs_linux_image) == (8 << 20, False)
    assert parse_topology(dump_topology(topology)) == topology


@pytest.mark.parametrize(
    ("keys", "named"),
    [
        ("kernel: /k", "add guest: linux"),
        ("guest: Linux", "did you mean 'linux'"),
        ("guest: linux, workload: wave", "workload does not apply"),
        ("guest: linux, boot: disk", "add disk_image"),
        ("guest: linux, boot: disk, append: quiet, disk_image: x", "append does not apply"),
        ("guest: linux, disk: 64MiB", "use: volume"),
        ("container_image: a.tar", "use: volume"),
        ("container_image: a.tar, kernel: /k", "kernel does not apply"),
        ("container_image: a.tar, env: {FSYNC: false}", "in quotes"),
        ("guest: linux, command: ls", "add container_image"),
        ("guest: linux, cap_add: [NET_ADMIN]", "add container_image"),
        ("container_image: a.tar, cap_add: [NET_ADMN]", "NET_ADMN"),
        ("guest: linux, files: {/a: a}", "add container_image"),
        ("container_image: a.tar, files: {/../a: a}", "inside the image"),
        ("ports: [80]", "add guest: linux"),
        ("guest: linux, disk: 1000", "multiple of"),
    ],
)
def test_invalid_linux_vm_key_is_named_in_the_error(keys, named):
    with pytest.raises(TopologyError, match=named):
        parse_topology(f"{LAB}vms: {{web01: {{memory: 256MiB, {keys}}}}}")


def test_built_in_linux_needs_its_memory():
    with pytest.raises(TopologyError, match="128MiB"):
        parse_topology(f"{LAB}vms: {{web01: {{memory: 64MiB, guest: linux}}}}")


def test_container_image_implies_linux_and_survives_a_dump(tmp_path):
    vm = """{memory: 256MiB, container_image: a.tar, command: 'x "y z"', env: [A=010], ports: 80}"""
    (tmp_path / "lab.yaml").write_text(f"{LAB}{SAN}vms: {{app: {vm}}}")

    topology = load_topology(tmp_path / "lab.yaml")

    assert topology.vms["app"].guest == "linux"
    assert topology.vms["app"].container_image == str(tmp_path / "a.tar")
    assert parse_topology(dump_topology(topology)) == topology
