"""A VM with a disk on local storage is created and moved in the browser."""

from playwright.sync_api import expect

from tests.console.driver import open_console, running_lab

TOPOLOGY = """\
name: drives
personality: 2012r2
networks: {lan: {subnet: 10.0.1.0/24, gateway: true}}
nodes: {node1: {memory: 1GiB}, node2: {memory: 1GiB}}
vms:
  web: {memory: 4MiB, node: node1, disk: 4MiB, local: true}
"""


def test_vm_moves_to_a_local_folder_and_with_its_storage_to_another_node(browser, tmp_path):
    with running_lab(tmp_path, TOPOLOGY) as lab, open_console(browser, lab.url) as ui:
        ui.select("Roles")
        ui.menu(ui.row("web"), "More Actions", "Move virtual machine storage")
        ui.finish("Move")
        expect(ui.centre).to_contain_text(r"C:\VMs on node1")
        expect(ui.centre).not_to_contain_text("Moving its files")
        ui.select("Roles")
        ui.menu(ui.row("web"), "More Actions", "Move with storage to another node")
        ui.finish("Move")
        expect(ui.centre).to_contain_text(r"C:\VMs on node2")
        expect(ui.centre).to_contain_text("0 IOPS")
        assert lab.data("vm", "show", "web")["node"] == "node2"
