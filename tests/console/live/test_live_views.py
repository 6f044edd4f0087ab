"""The live views in a browser, on one lab: the picture, a watched migration, faults, a client."""

import re

import pytest
from playwright.sync_api import expect

from tests.console.driver import open_console, running_lab
from tests.console.live_steps import in_picture, interrupt_in_three_ways, post, right_click

TOPOLOGY = """\
name: watched
timing: {delay: 250ms, threshold: 8}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
nodes:
  node1: {memory: 256MiB, switches: [external]}
  node2: {memory: 256MiB, switches: [external]}
quorum: {witness: {share: quorum1}}
san: {networks: [management], luns: [{name: data1, size: 512MiB, use: volume}]}
vms:
  sql01: {memory: 128MiB, node: node1, workload: "uniform:rate=1MB/s,set=2MiB"}
"""


@pytest.fixture(scope="module")
def lab(tmp_path_factory):
    with running_lab(tmp_path_factory.mktemp("lab"), TOPOLOGY, "--relay") as started:
        yield started


@pytest.fixture(scope="module")
def ui(browser, lab):
    with open_console(browser, lab.url) as opened:
        yield opened


def test_a_migration_shows_its_memory_as_it_runs_and_is_explained_afterwards(ui, lab):
    ui.select("Live View")
    post(lab, "/vms/sql01/migrate", to="node2", rate="1MB/s")
    ui.centre.get_by_role("button", name="sql01 → node2").click()

    some = r"[0-9.]*[1-9][0-9.]* MiB"
    states = re.compile(f"Not sent: {some}, Sent: {some}, Dirty again: {some}")
    expect(ui.centre.get_by_role("img", name=states)).to_be_visible()
    expect(ui.centre.last).to_contain_text(re.compile(r"Bandwidth [0-9.]+ MB/s"))
    expect(ui.centre.last).to_contain_text(re.compile(r"Round 0, after ([2-9]|1[0-9]+)\.[0-9] s"))
    ui.action("Cancel")

    expect(ui.centre.get_by_role("region", name="Why")).to_contain_text("cancelled")
    ui.centre.get_by_role("slider").focus()
    ui.page.keyboard.press("PageDown")
    expect(ui.centre.last).to_contain_text(re.compile(r"Replay, \d+ of \d+: Round 0"))

    ui.select("Live Migrations")
    post(lab, "/vms/sql01/migrate", to="node2")
    expect(ui.centre.last).to_contain_text("hvlab why 2")
    expect(ui.centre.get_by_role("region", name="Parts of the blackout")).to_contain_text("Commit")
    expect(ui.row("2")).to_contain_text("Completed")


def test_a_post_copy_advances_and_its_lost_guest_is_shown_in_every_view(ui, lab):
    lab.data("vm", "create", "big", "--memory", "64MiB", "--node", "node1")
    ui.select("Live Migrations")
    body = {"policy": "post-copy:rounds=0", "rate": "2MB/s", "compress": "off"}
    number = str(post(lab, "/vms/big/migrate", to="node2", **body)["attempt"])

    expect(ui.centre.last).to_contain_text(re.compile(r"Elapsed[3-9]\.\d+ sTransferred[5-9]\."))
    expect(ui.migrations).to_contain_text(re.compile(r"[1-4]\d%: fetching missing pages"))
    expect(ui.centre.get_by_role("img", name=re.compile("Dirty again: 0 "))).to_be_visible()
    expect(ui.row(number)).to_contain_text("Running")
    lab.data("fault", "kill", "node1")

    expect(ui.row(number)).to_contain_text("Memory lost", timeout=60_000)
    expect(ui.centre.locator(".lv-phases li").last).to_have_class(re.compile("bad"))
    expect(ui.migrations).to_contain_text("big lost its memory on the way to node2")
    assert lab.data("migrations", "big")[0]["outcome"] == "memory-lost"
    lab.data("fault", "heal", "--all")
    lab.data("vm", "stop", "big")
    lab.data("vm", "delete", "big")
    ui.migrations.get_by_role("button", name="Dismiss").click()


def test_a_link_is_cut_and_healed_by_keyboard_alone(ui):
    ui.select("Live View")
    in_picture(ui, "Node node1: Up").focus()
    keys = ui.page.keyboard

    for key in ("ArrowDown", "ArrowRight", "ArrowRight", "Shift+F10"):
        keys.press(key)
    expect(ui.entry("Cut")).to_be_focused()
    keys.press("Enter")
    expect(ui.dialog).to_contain_text("hvlab fault cut node2 --network migration")
    expect(ui.dialog.get_by_role("button", name="Cancel")).to_be_focused()
    keys.press("Shift+Tab")
    keys.press("Enter")

    cut = in_picture(ui, "node2 on migration.* none with node1, has an injected fault")
    expect(cut).to_be_focused()  # through the dialog and the redraws
    keys.press("Tab")
    expect(ui.centre.get_by_role("button", name="Heal: node2 on migration: cut")).to_be_focused()
    keys.press("Enter")
    expect(in_picture(ui, "node2 on migration.* with 1 of 1 node$")).to_be_visible()


def test_a_killed_node_is_listed_and_only_a_full_login_can_heal_it(ui, browser, lab):
    ui.select("Live View")
    right_click(ui, "Node node2", "Inject Fault", "Kill")
    ui.finish("Cancel")
    assert not lab.home.lab().exited()
    right_click(ui, "Node node2", "Inject Fault", "Kill")
    ui.finish("Inject")

    expect(in_picture(ui, "Node node2: Down")).to_be_visible()
    events = ui.centre.get_by_role("list", name="Events, newest first")
    expect(events).to_contain_text(re.compile(r"\+[0-9.]+ sCritical1135.*Injected into node2"))
    with open_console(browser, lab.read_only_url) as viewer:
        viewer.select("Live View")
        heal = viewer.centre.get_by_role("button", name="Heal: node2 is not running")
        expect(heal).to_be_disabled()
        heal.click(force=True)
        right_click(viewer, "Node node1")
        expect(viewer.entry("Inject Fault")).to_be_disabled()
    assert [program.name for program in lab.home.lab().exited()] == ["node2"]

    ui.centre.get_by_role("button", name="Heal: node2 is not running").click()
    expect(in_picture(ui, "Node node2: Up")).to_be_visible()


def test_a_killed_coordinator_is_healed_from_the_banner(ui):
    ui.select("Live View")
    right_click(ui, "Coordinator", "Kill")
    ui.finish("Inject")
    expect(ui.page.get_by_role("alert").filter(has_text="No coordinator answers")).to_be_visible()

    banner = ui.page.get_by_role("status").filter(has_text="coordinator is not running")
    banner.get_by_role("button", name="Heal All").click()

    expect(in_picture(ui, "Coordinator coordinator: Leads")).to_be_visible()


def test_guest_that_loses_its_memory_is_named_in_a_notice(ui, lab):
    ui.select("Live View")
    lab.data("group", "fail", "sql01")

    expect(ui.page.locator(".hv-toast.bad")).to_contain_text("The memory of sql01 was lost")
    expect(ui.page.locator(".q-notification__message").last).not_to_have_css(
        "color", "rgb(255, 255, 255)"
    )


def test_client_keeps_its_connection_in_migrations_and_loses_it_in_a_failover(ui, browser, lab):
    post(
        lab, "/vms", name="web", memory="16MiB", node="node2", workload="service", switch="external"
    )
    ui.select("Services and applications")
    expect(ui.row("web")).to_contain_text("Online")
    ui.menu(ui.row("sql01"))
    expect(ui.entry("Watch as a client")).to_be_disabled()
    ui.page.keyboard.press("Escape")
    ui.menu(ui.row("web"), "Watch as a client")
    expect(ui.centre.last).to_contain_text(re.compile(r"A reply every \d+ ms"))

    live, quick, failover = interrupt_in_three_ways(ui, "node1", "node2")

    expect(live).to_contain_text(
        re.compile("s gapConnection heldMemory keptnode2 → node1, blackout")
    )
    expect(quick).to_contain_text("s gapConnection heldMemory keptnode1 → node2")
    expect(failover).to_contain_text(" s gapConnection lostMemory lostnode2 → node1")
    expect(ui.centre.last).to_contain_text("1 connection lost")
    expect(ui.migrations).to_be_empty()  # the live migration's result has expired
    with open_console(browser, lab.read_only_url) as viewer:
        viewer.select("Live View")
        viewer.centre.get_by_role("button", name="Client of web").click()
        expect(viewer.actions.get_by_role("button", name="Stop the client")).to_be_disabled()
        ui.action("Stop the client")
        expect(viewer.centre.last).to_contain_text("No client is running")
    ui.select("Live View")
    ui.action("Heal All")
    expect(in_picture(ui, "Node node2: Up")).to_be_visible()


def test_without_quorum_heartbeats_and_time_line_are_shown_in_a_laptop_window(ui, lab):
    # Without a grace period, node1 would stop its cluster service, and so its heartbeats.
    lab.data("cluster", "set", "QuorumGraceTime=600")
    ui.page.set_viewport_size({"width": 1366, "height": 768})
    ui.select("Live View")
    expect(in_picture(ui, "node1 on management.* with 1 of 1 node$")).to_be_visible()
    expect(ui.centre.get_by_role("region", name="Time line")).to_be_in_viewport(ratio=1)
    expect(ui.centre.last).to_contain_text("3 of 3 votes")
    right_click(ui, "File share witness", "Take offline")
    ui.finish("Inject")
    # While the witness still counts, node1 could adopt a view of itself alone, without routes.
    expect(ui.centre.last).to_contain_text("2 of 3 votes")

    lab.data("fault", "kill", "node2")

    expect(ui.centre.last).to_contain_text(re.compile("node1 hears no other node.*waits for"))
    expect(ui.centre.get_by_role("columnheader", name="Volume1")).not_to_contain_text("Direct")
    expect(ui.centre.locator(".lv-lanes")).to_be_in_viewport(ratio=1)
