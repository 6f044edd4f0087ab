"""The live migration guide, from bare servers to a migrated VM, with the mouse alone."""

import re
from collections.abc import Iterator

import pytest
from playwright.sync_api import expect

from console.dialogs.vms import COMPATIBILITY
from console.live.client_view import NO_SERVICE
from console.live.terminal import SYNTHETIC
from console.model.menus import LIVE_MIGRATE
from tests.console.driver import Console, ConsoleLab, open_console, running_lab

TOPOLOGY = """\
name: guide
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
nodes:
  server1: {memory: 1GiB}
  server2: {memory: 1GiB}
san:
  networks: [csv]
  luns:
    - {name: data1, size: 128MiB}
    - {name: quorum1, size: 16MiB}
"""
ROOT, CLUSTER, SERVICES = "Failover Cluster Manager", "Cluster1", "Services and applications"
VOLUMES = "Cluster Shared Volumes"
COUNT_KEYS = """
window.keys = 0;
for (const kind of ["keydown", "beforeinput"]) addEventListener(kind, () => window.keys++, true);
"""


def install_the_feature(ui: Console, lab: ConsoleLab) -> None:
    expect(ui.centre).to_contain_text("2 servers lack the Failover Clustering feature")
    ui.menu(ui.row("server1"), "Install Failover Clustering feature")
    expect(ui.row("server1").get_by_text("Installed", exact=True)).to_be_visible()
    ui.menu(ui.row("server1"), "Configure Remote Management")
    ui.tick("MMC")
    ui.finish()
    expect(ui.row("server1")).to_contain_text("MMC")
    expect(ui.row("server2")).to_contain_text("Not installed")


def validate_a_configuration(ui: Console, lab: ConsoleLab) -> None:
    ui.menu(ui.item(ROOT), "Validate a Configuration")
    ui.next("Select Servers or a Cluster")
    ui.press("Install Failover Clustering on the selected servers")
    expect(ui.dialog).not_to_contain_text("is not installed")
    ui.next("Testing Options", "Confirmation")
    expect(ui.dialog).to_contain_text("server1, server2")
    ui.press("Next")
    expect(ui.dialog.get_by_role("progressbar")).to_be_visible()
    expect(ui.dialog.get_by_role("status").first).to_contain_text("suitable for a cluster")
    with ui.page.expect_popup() as opened:
        ui.dialog.get_by_role("link", name="View Report").click()
    expect(opened.value.get_by_role("heading", level=1)).to_contain_text("Validation Report")
    opened.value.close()
    ui.finish("Finish")
    assert [row["nodes"] for row in lab.data("validate", "--history")] == [["server1", "server2"]]


def create_a_cluster(ui: Console, lab: ConsoleLab) -> None:
    ui.action("Create a Cluster")
    ui.next("Select Servers", "Access Point for Administering the Cluster", "Confirmation")
    ui.next("Summary")
    expect(ui.dialog).to_contain_text("successfully completed the Create Cluster Wizard")
    expect(ui.dialog).to_contain_text(re.compile(r"Disk \d \(16 MiB\)"))
    ui.finish("Finish")
    assert lab.data("status")["cluster"] == CLUSTER
    assert lab.data("quorum", "show")["mode"] == "NodeAndDiskMajority"


def manage_a_cluster(ui: Console, lab: ConsoleLab) -> None:
    ui.select(ROOT)
    ui.menu(ui.item(ROOT), "Manage a Cluster")
    ui.dialog.get_by_role("radio", name=CLUSTER).click()
    ui.finish()
    expect(ui.title).to_have_text(f"Cluster {CLUSTER}")
    expect(ui.centre).to_contain_text("3 of 3 present")
    expect(ui.centre).not_to_contain_text("no witness")


def enable_shared_volumes(ui: Console, lab: ConsoleLab) -> None:
    expect(ui.item(VOLUMES)).to_have_count(0)
    ui.centre.get_by_role("button", name="Enable Cluster Shared Volumes").click()
    ui.press("OK")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("Accept the terms")
    ui.finish("Cancel")
    ui.menu(ui.item(CLUSTER), "Enable Cluster Shared Volumes")
    ui.tick("I have read and accept these terms and restrictions")
    ui.finish()
    expect(ui.item(VOLUMES)).to_be_visible()
    expect(ui.actions).not_to_contain_text("Enable Cluster Shared Volumes")


def add_storage(ui: Console, lab: ConsoleLab) -> None:
    ui.select(VOLUMES)
    ui.action("Add storage")
    ui.dialog.get_by_role("checkbox", name=re.compile(r"^Disk \d \(128 MiB\)$")).click()
    ui.finish()
    expect(ui.row("Volume1")).to_contain_text("Online")
    expect(ui.row("Volume1")).to_contain_text(r"C:\ClusterStorage\Volume1")


def create_a_virtual_machine(ui: Console, lab: ConsoleLab) -> None:
    ui.menu(ui.item(SERVICES), "New virtual machine")
    ui.choose("Node", "server1")
    expect(ui.dialog.get_by_role("combobox", name="Generation")).to_have_count(0)
    field = ui.dialog.locator(".q-field", has_text="Memory").first.bounding_box()
    smallest = ui.dialog.get_by_role("button", name="16MiB").bounding_box()
    assert smallest["x"] == field["x"]
    assert smallest["y"] >= field["y"] + field["height"]
    ui.press("64MiB")
    ui.finish("Create")
    expect(ui.title).to_have_text("vm1")
    expect(ui.centre).to_contain_text("Not highly available")
    vm = lab.data("vm", "show", "vm1")
    assert (vm["home"], vm["clustered"], vm["memory_bytes"]) == ("Volume1", False, 64 * 2**20)


def set_processor_compatibility(ui: Console, lab: ConsoleLab) -> None:
    ui.action("Settings")
    ui.dialog.get_by_role("tab", name="Processor").click()
    ui.tick(COMPATIBILITY)
    ui.finish()
    assert lab.data("vm", "show", "vm1")["compatible"]


def make_it_highly_available(ui: Console, lab: ConsoleLab) -> None:
    ui.select(SERVICES)
    ui.action("Configure a Service or Application")
    ui.next("Select Service or Application", "Select Virtual Machine")
    ui.tick("vm1")
    ui.next("Confirmation", "Summary")
    expect(ui.dialog).to_contain_text("High availability was successfully configured for vm1")
    ui.finish("Finish")
    expect(ui.centre).not_to_contain_text("not highly available")
    ui.menu(ui.row("vm1"), "Start")
    expect(ui.row("vm1")).to_contain_text("Online")


def order_the_migration_networks(ui: Console, lab: ConsoleLab) -> None:
    ui.select(SERVICES, "vm1")
    ui.menu(ui.row("Virtual Machine vm1"), "Properties")
    ui.dialog.get_by_role("tab", name="Network for live migration").click()
    networks = ui.dialog.get_by_role("group", name="Cluster networks")
    expect(networks.get_by_role("checkbox")).to_have_text(["migration", "management", "csv"])
    expect(ui.dialog).to_contain_text("applies to all virtual machines")
    ui.tick("management")
    networks.get_by_text("CSV traffic").click()
    ui.press("Up")
    ui.press("Up")
    warning = ui.dialog.get_by_text("would share network csv")
    expect(warning).to_be_visible()
    ui.press("Down")
    expect(warning).to_be_hidden()
    ui.finish()
    assert lab.data("network", "order")["effective"] == ["migration", "csv"]


def cancel_a_live_migration(ui: Console, lab: ConsoleLab) -> None:
    ui.select("Nodes", "server1")
    ui.menu(ui.row("vm1"))
    for place, role in ((ui.page, "menuitem"), (ui.actions, "button")):
        for name, reason in (("Connect", SYNTHETIC), ("Watch as a client", NO_SERVICE)):
            expect(place.get_by_role(role, name=name)).to_be_disabled()
            expect(place.get_by_role(role, name=name)).to_have_attribute("title", reason)
    ui.title.click()
    ui.menu(ui.row("vm1"), LIVE_MIGRATE, "Choose node and rate limit")
    ui.dialog.get_by_role("radio", name="Slow enough to watch").click()
    ui.finish("Migrate")
    expect(ui.row("vm1")).to_contain_text(re.compile("Migrating, [1-9]"))
    expect(ui.migrations.get_by_role("progressbar")).to_be_visible()
    ui.migrations.get_by_role("button", name="Cancel").click()
    expect(ui.migrations).to_contain_text("was cancelled")
    expect(ui.row("vm1")).to_contain_text("Online")
    assert lab.data("vm", "show", "vm1")["node"] == "server1"


def live_migrate(ui: Console, lab: ConsoleLab) -> None:
    ui.menu(ui.row("vm1"), LIVE_MIGRATE, "Live migrate to node server2")
    expect(ui.migrations).to_contain_text("vm1 migrated to server2")
    expect(ui.row("vm1")).to_have_count(0)
    ui.select("Nodes", "server2")
    expect(ui.row("vm1").get_by_role("gridcell")).to_have_text(["vm1", "Online", "server2", ""])
    assert lab.data("vm", "show", "vm1")["node"] == "server2"
    assert ui.page.evaluate("window.keys") == 0  # undefined after a reload


STEPS = (
    *(install_the_feature, validate_a_configuration, create_a_cluster, manage_a_cluster),
    *(enable_shared_volumes, add_storage, create_a_virtual_machine, set_processor_compatibility),
    *(make_it_highly_available, order_the_migration_networks),
    *(cancel_a_live_migration, live_migrate),
)


class Guide:
    """Takes the steps in order. A test that runs alone first takes those before it."""

    def __init__(self, ui: Console, lab: ConsoleLab) -> None:
        self.ui, self.lab, self.begun, self.done = ui, lab, 0, 0

    def play_until(self, last: int) -> None:
        assert self.begun == self.done, f"step {STEPS[self.done].__name__} has failed"
        for step in STEPS[self.done : last + 1]:
            self.begun += 1
            step(self.ui, self.lab)
            self.done += 1


@pytest.fixture(scope="module")
def guide(browser, tmp_path_factory) -> Iterator[Guide]:
    with running_lab(tmp_path_factory.mktemp("guide"), TOPOLOGY, "--bare") as lab:
        with open_console(browser, lab.url) as ui:
            ui.page.evaluate(f"() => {{{COUNT_KEYS}}}")
            yield Guide(ui, lab)


@pytest.mark.parametrize("step", STEPS, ids=lambda step: step.__name__.replace("_", "-"))
def test_guide_step_can_be_completed_with_the_mouse(guide: Guide, step) -> None:
    guide.play_until(STEPS.index(step))

    assert guide.done > STEPS.index(step)
