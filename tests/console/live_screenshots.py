"""The scenes of the live views, for screenshots.py. The lab needs a relay."""

import re
from collections.abc import Callable

from playwright.sync_api import expect

from tests.console.driver import Console, ConsoleLab
from tests.console.live_steps import interrupt_in_three_ways, post, right_click

SCROLL_TO_TOP = "heading => heading.closest('section').scrollIntoView()"


def watched_migration(ui: Console, lab: ConsoleLab, shoot: Callable[[str], None]) -> None:
    workload = "uniform:rate=2MB/s,set=48MiB"
    post(lab, "/vms", name="erp01", memory="128MiB", node="node2", workload=workload)
    ui.select("Services and applications")
    expect(ui.row("erp01")).to_contain_text("Online")
    ui.select("Live View")
    post(lab, "/vms/erp01/migrate", to="node4", rate="1MB/s")
    expect(ui.centre.last).to_contain_text("→ node4")
    shoot("live view migrating")
    ui.migrations.get_by_role("button", name="Cancel").click()
    expect(ui.centre.last).not_to_contain_text("→ node4")
    ui.select("Live Migrations")
    expect(ui.centre.last).to_contain_text("hvlab why")
    post(lab, "/vms/erp01/migrate", to="node4", rate="4MB/s")
    expect(ui.centre.last).to_contain_text(re.compile(r"Round 0, after 1\d"))
    shoot("live migration running")
    expect(ui.centre.last).to_contain_text("hvlab why", timeout=120_000)
    expect(ui.migrations).to_be_empty()
    shoot("live migration ended")
    ui.centre.get_by_role("heading", name="Parts of the blackout").evaluate(SCROLL_TO_TOP)
    shoot("live migration explained")


def faults(ui: Console, shoot: Callable[[str], None]) -> None:
    ui.select("Live View")
    right_click(ui, "Disk paths of node2", "Cut all paths")
    ui.finish("Inject")
    right_click(ui, "node1 on migration", "Cut")
    ui.finish("Inject")
    right_click(ui, "Node node3", "Inject Fault")
    shoot("fault menu")
    ui.entry("Kill").click()
    shoot("fault dialog")
    ui.finish("Inject")
    expect(ui.centre.get_by_role("button", name="Node node3: Down")).to_be_visible()
    expect(ui.centre.last).to_contain_text("1135")
    shoot("live view faults")
    ui.centre.get_by_role("heading", name="Active faults").evaluate(SCROLL_TO_TOP)
    shoot("time line")
    ui.action("Heal All")
    expect(ui.centre.get_by_role("button", name="Node node3: Up")).to_be_visible()


def no_quorum(ui: Console, lab: ConsoleLab, shoot: Callable[[str], None]) -> None:
    ui.select("Live View")
    shoot("live view")
    for program in ("node3", "node4", "san"):
        lab.data("fault", "kill", program, apart=True)
    expect(ui.centre.last).to_contain_text(re.compile("node1, node2 hear each other.*waits for"))
    shoot("live view no quorum")
    expect(ui.centre.last).to_contain_text("No heartbeats reported", timeout=90_000)
    shoot("live view no quorum later")


def client(ui: Console, shoot: Callable[[str], None]) -> None:
    ui.select("Services and applications", "web02")
    ui.action("Watch as a client")
    expect(ui.centre.last).to_contain_text("A reply every")
    shoot("client started")
    interrupt_in_three_ways(ui, "node3", "node4")
    shoot("client")
    ui.select("Live View")
    shoot("live view client")
    ui.action("Heal All")
