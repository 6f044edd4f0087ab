import os

from agent.vm.io.isos import open_iso, system_drive
from lab.containers.folder_service import store_topology
from lab.deploy.applied import replace_topology
from lab.topology.topology import parse_topology

TOPOLOGY = r"""
name: r
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {drives: [D]}}
isos: {'C:\ISO\setup.iso': [node1]}
"""


def test_topology_gets_its_isos_and_drives_also_in_a_lab_that_lacked_them(tmp_path):
    topology = parse_topology(TOPOLOGY)
    replace_topology(tmp_path, topology)

    store_topology(tmp_path, topology)

    drive = system_drive(tmp_path / "nodes/node1")
    with os.fdopen(open_iso(drive, r"C:\ISO\setup.iso"), "rb") as iso:
        assert iso.read() == b""
    assert (tmp_path / "drives/nodes/node1/hvlab-drives/D").is_dir()


def test_iso_that_the_user_has_deleted_stays_deleted(tmp_path):
    store_topology(tmp_path, parse_topology(TOPOLOGY))
    (tmp_path / "drives/nodes/node1/ISO/setup.iso").unlink()

    store_topology(
        tmp_path, parse_topology(TOPOLOGY.replace("isos: {", r"isos: {'C:\b.iso': [], "))
    )

    assert [iso.name for iso in tmp_path.rglob("*.iso")] == ["b.iso"]
