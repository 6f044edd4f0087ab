"""A VM's checkpoints in the browser."""

from playwright.sync_api import expect

from tests.console.driver import open_console, running_lab

TOPOLOGY = """\
name: checkpoints
timing: {delay: 1s, threshold: 10}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes: {node1: }
vms:
  sql01: {memory: 1MiB, checkpoints: [clean]}
"""


def test_checkpoint_is_taken_applied_and_deleted(browser, tmp_path):
    with running_lab(tmp_path, TOPOLOGY) as lab, open_console(browser, lab.url) as ui:
        ui.select("Services and applications", "sql01")
        ui.action("Take checkpoint...")
        ui.page.get_by_role("dialog").get_by_label("Name").fill("<b>two</b>")
        ui.finish("Take")
        ui.menu(ui.row("clean").first, "Apply...")
        ui.finish("Apply")

        table = ui.page.get_by_role("grid", name="Checkpoints")
        expect(table).to_contain_text("<b>two</b>")
        expect(ui.centre.locator(".hv-grid", has=table).locator(".hv-count")).to_have_text("2")
        ui.menu(ui.row("clean").first, "Delete Checkpoint Subtree...")
        ui.finish("Delete")

        expect(table).to_have_count(0)
