"""The console with several coordinators, and with a VM whose name contains markup."""

import pytest
from playwright.sync_api import expect

from tests.console.driver import open_console, running_lab
from tests.support.needs import needs_program

pytestmark = needs_program("etcd", "etcd-server")

TOPOLOGY = """\
name: several
coordinators: 2
store: etcd
networks:
  management: {subnet: 10.0.1.0/24}
nodes:
  node1: {memory: 1GiB}
"""
MARKUP = "<img src=x onerror=alert(1)>{{7*7}}`${1}`</script>\"'&"


@pytest.fixture(scope="module")
def console_lab(tmp_path_factory):
    with running_lab(tmp_path_factory.mktemp("several"), TOPOLOGY, "--bare") as started:
        yield started


@pytest.fixture(scope="module")
def ui(browser, console_lab):
    """A tab on a cluster that the wizard has validated and created."""
    with open_console(browser, console_lab.url) as ui:
        ui.action("Create a Cluster")
        ui.next("Select Servers")
        ui.press("Install Failover Clustering on the selected servers")
        expect(ui.dialog).not_to_contain_text("is not installed")
        ui.next("Validation Warning", "Validating")
        expect(ui.dialog.get_by_role("link", name="View Report")).to_be_visible()
        ui.next("Access Point for Administering the Cluster")
        ui.dialog.get_by_label("Cluster Name").fill(MARKUP)
        ui.press("Next")
        expect(ui.dialog.get_by_role("alert")).to_contain_text("Cluster Name: use 1 to 32")
        ui.dialog.get_by_label("Cluster Name").fill("several")
        ui.next("Confirmation", "Summary")
        expect(ui.dialog).to_contain_text("several")
        ui.finish("Finish")
        yield ui


def test_vm_whose_name_is_markup_is_shown_as_text_and_starts(ui, console_lab):
    name = f"vm {MARKUP}"
    ui.menu(ui.item("Services and applications"), "New virtual machine")
    ui.dialog.get_by_label("Name").fill(name)
    ui.press("Create")
    expect(ui.title).to_have_text(name)
    ui.action("Start")
    expect(ui.actions.get_by_role("button", name="Save", exact=True)).to_be_enabled()

    expect(ui.page.locator("img")).to_have_count(0)
    console_lab.data("vm", "stop", name)
    console_lab.data("vm", "delete", name)


def test_root_folder_of_shared_volumes_is_renamed(ui, console_lab) -> None:
    """This lab has no VM, whose files would prevent it."""
    console_lab.data("csv", "enable")
    ui.menu(ui.item("Cluster Shared Volumes"), "Rename the root folder")
    expect(ui.dialog.get_by_label("New name")).to_have_value("ClusterStorage")
    ui.dialog.get_by_label("New name").fill("Shared")
    ui.finish("Rename")

    ui.menu(ui.item("several"), "Properties")
    expect(ui.dialog.get_by_label("SharedVolumesRoot")).to_have_value("Shared")
    ui.finish("Cancel")


def test_console_follows_the_takeover_from_a_frozen_leader(ui, console_lab) -> None:
    leader = console_lab.data("status")["leader"]
    ui.select("Nodes")
    console_lab.data("fault", "pause", leader)

    expect(ui.page.get_by_text(f"has taken over from {leader}")).to_be_visible()
    expect(ui.page.get_by_role("banner").get_by_role("status")).to_have_text("Live")
    ui.menu(ui.row("node1"), "Pause")
    expect(ui.row("node1")).to_contain_text("Paused")
