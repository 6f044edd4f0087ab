"""The Settings dialog and a VM that waits for its node, after `hvlab up --personality 2022`."""

import re

from playwright.sync_api import expect

from tests.console.driver import open_console, running_lab

TOPOLOGY = """\
name: later
timing: {delay: 500ms, threshold: 8}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes: {node1: , node2: , node3: }
vms:
  sql01: {memory: 1MiB, node: node3, generation: 2}
"""


def test_settings_show_all_their_pages_and_a_banner_counts_down_an_isolation(browser, tmp_path):
    with (
        running_lab(tmp_path, TOPOLOGY, "--personality", "2022") as lab,
        open_console(browser, lab.url) as ui,
    ):
        ui.select("Roles", "sql01")
        ui.action("Settings")
        ui.dialog.get_by_role("tab", name="Firmware").click()
        for tab in ui.dialog.get_by_role("tab").all():
            expect(tab).to_be_in_viewport(ratio=1)
        ui.dialog.get_by_role("tab", name="Checkpoints").click()
        expect(ui.dialog.get_by_text("Not emulated")).to_have_count(2)
        ui.finish("Cancel")

        lab.data("fault", "kill", "node3")

        banner = ui.page.get_by_text(re.compile(r"sql01 .* isolated node node3.* \d+ s left"))
        expect(banner).not_to_have_text(banner.inner_text())
        expect(banner).to_be_visible()
