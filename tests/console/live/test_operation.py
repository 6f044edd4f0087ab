"""Operating a cluster in the browser: refusals, keyboard, markup, logins and failures.

The tests share a lab, and those that break it come last.
"""

import http.client
import re
from collections.abc import Iterator
from urllib.parse import urlsplit

import pytest
from playwright.sync_api import expect

from console.model.menus import LIVE_MIGRATE
from tests.console.driver import Console, ConsoleLab, open_console, running_lab
from tests.support.needs import needs_linux_guest
from tests.support.polling import wait_for

TOPOLOGY = """\
name: operation
timing: {delay: 500ms, threshold: 5}
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
nodes:
  node1: {memory: 1GiB}
  node2: {memory: 1GiB}
  node3: {memory: 1GiB}
san:
  luns:
    - {name: data1, size: 128MiB, use: volume}
    - {name: data2, size: 64MiB}
    - {name: tiny, size: 8MiB}
vms:
  sql01: {memory: 4MiB, node: node1}
"""
SERVICES = "Services and applications"
WEBSOCKET = "/_nicegui_ws/socket.io/?EIO=4&transport=websocket"
UPGRADE = {
    "Connection": "Upgrade",
    "Upgrade": "websocket",
    "Sec-WebSocket-Version": "13",
    "Sec-WebSocket-Key": "AAAAAAAAAAAAAAAAAAAAAA==",
}


@pytest.fixture(scope="module")
def console_lab(tmp_path_factory) -> Iterator[ConsoleLab]:
    with running_lab(tmp_path_factory.mktemp("operation"), TOPOLOGY) as started:
        yield started


@pytest.fixture(scope="module")
def tab(browser, console_lab) -> Iterator[Console]:
    with open_console(browser, console_lab.url) as opened:
        yield opened


@pytest.fixture
def ui(tab: Console) -> Console:
    """The shared tab, showing the list of VMs."""
    if tab.page.get_by_role("dialog").count():  # left open by a test that failed
        tab.page.reload()
    tab.select(SERVICES)
    return tab


def get(lab: ConsoleLab, path: str, **headers: str) -> http.client.HTTPResponse:
    link = http.client.HTTPConnection(urlsplit(lab.url).netloc, timeout=30)
    try:
        link.request("GET", path, headers=headers)
        response = link.getresponse()
        response.close()
        return response
    finally:
        link.close()


def log_in(lab: ConsoleLab) -> str:
    """Return the session cookie."""
    return get(lab, f"/?{urlsplit(lab.url).query}").headers["Set-Cookie"].partition(";")[0]


def other_node(lab: ConsoleLab) -> str:
    return "node2" if lab.data("vm", "show", "sql01")["node"] == "node1" else "node1"


# Logins


def test_login_trades_the_token_for_a_cookie(console_lab) -> None:
    query = urlsplit(console_lab.url).query
    response = get(console_lab, f"/?{query}&view=nodes")

    assert urlsplit(console_lab.url).hostname == "127.0.0.1"
    assert (response.status, response.headers["Location"]) == (303, "/?view=nodes")
    assert "HttpOnly" in response.headers["Set-Cookie"]
    assert query.removeprefix("token=") not in response.headers["Set-Cookie"]


@pytest.mark.parametrize(
    "path",
    [
        "/",
        "/?token=",
        "/?token=wr%C3%B6ng",
        "/report?validation=1",
        "/api/docs",
        "/favicon.ico",
        "/_nicegui_ws/socket.io/?EIO=4&transport=polling",
    ],
)
def test_nothing_is_served_without_the_token(console_lab, path) -> None:
    name = log_in(console_lab).partition("=")[0]

    assert get(console_lab, path).status == 401
    assert get(console_lab, path, Cookie=f"{name}=").status == 401
    assert get(console_lab, path, Cookie=f"{name}={'0' * 64}").status == 401


def test_websocket_needs_the_token(console_lab) -> None:
    assert get(console_lab, WEBSOCKET, **UPGRADE).status == 403
    assert get(console_lab, WEBSOCKET, **UPGRADE, Cookie=log_in(console_lab)).status == 101


@pytest.mark.parametrize(
    "foreign",
    [
        {"Host": "other.example"},
        {"Origin": "http://other.example"},
        {"Origin": "http://127.0.0.1:1"},
        {"Origin": "null"},
        {"Sec-Fetch-Site": "same-site", "Sec-Fetch-Dest": "iframe"},
    ],
    ids=str,
)
def test_foreign_host_or_origin_is_refused_even_with_the_token(console_lab, foreign) -> None:
    headers = {"Cookie": log_in(console_lab), **foreign}

    assert get(console_lab, "/", **headers).status == 403
    assert get(console_lab, f"/?{urlsplit(console_lab.url).query}", **headers).status == 403
    assert get(console_lab, WEBSOCKET, **UPGRADE, **headers).status == 403


def test_read_only_token_changes_nothing(browser, console_lab) -> None:
    before = console_lab.data("group", "show", "sql01")
    with open_console(browser, console_lab.read_only_url + "&view=vm&name=sql01") as ui:
        save = ui.actions.get_by_role("button", name="Save", exact=True)
        expect(save).to_be_disabled()
        # What the page would send if the button were enabled.
        save.evaluate("(b) => getElement(b.closest('section')).$emit('choose', {labels: ['Save']})")
        ui.action("Properties")
        ui.dialog.get_by_label("Description").fill("changed")
        ui.page.keyboard.press("Enter")
        expect(ui.dialog.get_by_role("button", name="OK")).to_have_count(0)
        ui.finish("Close")

    assert console_lab.data("group", "show", "sql01") == before


# Actions


def test_refusal_is_shown_and_the_input_is_kept(ui, console_lab) -> None:
    ui.action("New virtual machine")
    ui.dialog.get_by_label("Name").fill("SQL01")
    ui.dialog.get_by_label("Memory").fill("8MiB")
    ui.press("Create")

    refusal = console_lab.data("vm", "create", "SQL01", "--memory", "8MiB", code=1)
    expect(ui.dialog.get_by_role("alert")).to_have_text(f"Name: {refusal['error']['message']}")
    expect(ui.dialog.get_by_label("Name")).to_have_attribute("aria-invalid", "true")
    expect(ui.dialog.get_by_label("Name")).to_have_value("SQL01")
    expect(ui.dialog.get_by_label("Memory")).to_have_value("8MiB")

    ui.dialog.get_by_label("Name").fill("web 01")
    ui.dialog.get_by_label("In use").fill("1000B")
    ui.press("Create")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("In use: Invalid value")
    expect(ui.dialog.locator("[aria-invalid=true]")).to_have_accessible_name("In use")

    ui.dialog.get_by_label("In use").fill("32MiB")
    ui.choose("Location", "local disk")
    ui.finish("Create")
    expect(ui.centre).to_contain_text("Summary of web 01")
    assert console_lab.data("vm", "show", "web 01")["memory_in_use"] == 32 << 20


def test_refused_dialog_names_the_field_and_changes_nothing(ui, console_lab) -> None:
    before = console_lab.data("group", "show", "sql01")["settings"]
    ui.menu(ui.row("sql01"), "Properties")
    ui.dialog.get_by_label("Description").fill("half")
    ui.dialog.get_by_role("tab", name="Network for live migration").click()
    ui.tick("management")
    ui.press("OK")

    expect(ui.dialog.get_by_role("alert")).to_contain_text("network for live migration")
    assert console_lab.data("group", "show", "sql01")["settings"] == before
    ui.dialog.get_by_role("tab", name="General").click()
    expect(ui.dialog.get_by_label("Description")).to_have_value("half")

    ui.dialog.get_by_role("tab", name="Network for live migration").click()
    ui.tick("management")
    ui.dialog.get_by_role("tab", name="Failover").click()
    ui.dialog.get_by_label("Period (hours)").fill("5000")
    ui.dialog.get_by_role("tab", name="General").click()
    ui.press("OK")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("Period (hours) cannot be 5000")
    expect(ui.dialog.locator("[aria-invalid=true]")).to_have_accessible_name("Period (hours)")
    ui.dialog.get_by_role("tab", name="General").click()
    ui.dialog.get_by_label("Description").fill("x" * 1025)
    ui.press("OK")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("at most 1024 characters")
    expect(ui.dialog.locator("[aria-invalid=true]")).to_have_accessible_name("Description")
    ui.finish("Cancel")

    ui.action("New virtual machine")
    ui.dialog.get_by_label("Virtual hard disk").fill("big")
    ui.press("Create")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("Virtual hard disk: invalid size 'big'")
    ui.finish("Cancel")


def test_migration_networks_return_to_the_default(ui, console_lab) -> None:
    console_lab.data("network", "order", "management")
    ui.menu(ui.item("Networks"), "Network for live migration")
    ui.tick("Use the default order instead")
    ui.finish()

    assert console_lab.data("network", "order")["order"] == []


def test_every_view_shows_a_paused_vm_as_paused(ui, console_lab) -> None:
    console_lab.data("vm", "pause", "sql01")

    expect(ui.row("sql01")).to_contain_text("Paused")
    ui.select(SERVICES, "sql01")
    expect(ui.row("Virtual Machine sql01")).to_contain_text("Paused")
    ui.select("operation")
    expect(ui.centre).to_contain_text("1 paused")
    ui.select("Live View")
    expect(ui.centre.get_by_label("sql01: Paused")).to_be_visible()
    console_lab.data("vm", "resume", "sql01")


@needs_linux_guest
def test_linux_vm_is_created(ui, console_lab) -> None:
    ui.action("New virtual machine")
    ui.dialog.get_by_label("Name").fill("tux")
    ui.choose("Operating system", "Linux")
    ui.dialog.get_by_label("Kernel").fill("/boot/my kernel")
    ui.finish("Create")

    expect(ui.centre).to_contain_text("Summary of tux")
    created = console_lab.data("vm", "show", "tux")
    assert (created["guest"], created["kernel"]) == ("linux", "/boot/my kernel")
    console_lab.data("vm", "delete", "tux")


def test_local_vm_is_made_highly_available_after_its_files_have_moved(ui, console_lab) -> None:
    console_lab.data("vm", "create", "app01", "--memory", "4MiB", "--local", "--no-ha", "--off")
    ui.menu(ui.row("app01"), "Make highly available")
    ui.next("Select Service or Application", "Select Virtual Machine", "Confirmation")
    ui.press("Next")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("local")
    ui.finish("Cancel")

    ui.menu(ui.row("app01"), "More Actions", "Move virtual machine storage")
    ui.finish("Move")
    expect(ui.centre.get_by_role("link", name="Volume1")).to_be_visible()
    expect(ui.centre).not_to_contain_text("Moving its files")
    ui.action("Make highly available")
    ui.next("Select Service or Application", "Select Virtual Machine", "Confirmation", "Summary")
    ui.finish("Finish")

    assert console_lab.data("vm", "show", "app01")["highly_available"]


def test_no_item_is_changed_if_a_later_one_would_be_refused(ui, console_lab) -> None:
    for name in ("first", "second"):
        console_lab.data("vm", "create", name, "--memory", "4MiB", "--no-ha", "--off")
    expect(ui.row("second")).to_be_visible()
    ui.menu(ui.row("first"), "Make highly available")
    ui.next("Select Service or Application", "Select Virtual Machine")
    ui.tick("second")
    ui.next("Confirmation")
    console_lab.data("vm", "make-ha", "second")
    ui.press("Next")

    expect(ui.dialog.get_by_role("alert")).to_contain_text("Virtual machines: VM second is highly")
    assert not console_lab.data("vm", "show", "first")["highly_available"]
    ui.finish("Cancel")
    for name in ("first", "second"):
        console_lab.data("vm", "delete", name)


def test_settings_rename_and_delete_which_asks_first(ui, console_lab) -> None:
    console_lab.data("vm", "create", "old01", "--memory", "4MiB", "--off")
    ui.menu(ui.row("old01"), "Settings")
    ui.press("16MiB")
    ui.dialog.get_by_role("tab", name="Hard Drives").click()
    ui.dialog.get_by_label("Size of a new disk").fill("1MiB")
    ui.double_click("Add disk")
    expect(ui.dialog).to_contain_text("1 MiB on Volume1, dynamic")
    ui.dialog.get_by_label("Size of a new disk").fill("2MiB")
    ui.dialog.get_by_label("Size of a new disk").press("Enter")
    expect(ui.dialog).to_contain_text("2 MiB on Volume1, dynamic")
    ui.dialog.get_by_role("button", name="Remove").last.click()
    expect(ui.dialog).to_contain_text("Remove Disk")
    ui.press("Remove")
    expect(ui.dialog.get_by_role("button", name="Resize")).to_have_count(1)
    ui.press("Resize")
    ui.dialog.get_by_label("New size").fill("127GiB")
    ui.press("Resize")
    expect(ui.dialog).to_contain_text("127 GiB on Volume1")
    ui.press("Remove")
    expect(ui.dialog).to_contain_text("Remove Disk")
    ui.press("Remove")
    expect(ui.dialog).to_contain_text("no virtual hard disk")
    (iso := console_lab.topology.with_name("setup.iso")).touch()
    ui.dialog.get_by_role("tab", name="DVD Drives").click()
    ui.dialog.get_by_label("Image file").fill(str(iso))
    ui.double_click("Add DVD drive")
    expect(ui.dialog.locator(".hv-list-row")).to_contain_text("setup.iso")
    ui.press("Eject")
    expect(ui.dialog.locator(".hv-list-row")).to_contain_text("Empty")
    ui.finish()
    ui.row("old01").dblclick(position={"x": 70, "y": 12})
    ui.action("More Actions", "Rename")
    ui.dialog.get_by_label("New name").fill("new01")
    ui.finish("Rename")

    expect(ui.centre).to_contain_text("Summary of new01")
    ui.action("More Actions", "Delete")
    expect(ui.dialog.get_by_role("button", name="Cancel")).to_be_focused()
    ui.finish("Cancel")
    changed = console_lab.data("vm", "show", "new01")
    assert changed["memory_bytes"] == 16 * 2**20
    assert [drive["kind"] for drive in changed["drives"]] == ["dvd"]
    ui.action("More Actions", "Delete")
    ui.finish("Delete")
    expect(ui.title).to_have_text("Services and applications")
    expect(ui.row("new01")).to_have_count(0)


def test_volume_is_renamed_and_a_refusal_without_a_dialog_gets_one(ui, console_lab) -> None:
    ui.menu(ui.item("Cluster Shared Volumes"), "Add storage")
    ui.dialog.get_by_role("checkbox", name="(64 MiB)").click()
    ui.dialog.get_by_role("checkbox", name="(8 MiB)").click()
    before = console_lab.data("disk", "list")
    ui.press("OK")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("is too small")
    expect(ui.dialog.locator("[aria-invalid=true]")).to_have_accessible_name("Available disks")
    assert len(console_lab.data("disk", "list")) == len(before)
    ui.dialog.get_by_role("checkbox", name="(8 MiB)").click()
    ui.finish()
    ui.menu(ui.row("Volume2"), "Rename")
    ui.dialog.get_by_label("New name").fill("Data")
    ui.finish("Rename")
    expect(ui.row("Data")).to_contain_text(r"C:\ClusterStorage\Data")
    ui.menu(ui.row("Data"), "Remove from Cluster Shared Volumes")
    ui.finish("Remove from Cluster Shared Volumes")
    expect(ui.row("Data")).to_have_count(0)

    ui.select("Nodes")
    console_lab.data("fault", "kill", "node3")
    expect(ui.row("node3")).to_contain_text("Down")
    ui.menu(ui.row("node3"), "More Actions", "Start Cluster Service")
    expect(ui.dialog.get_by_role("alert")).to_contain_text("node3 is down")
    ui.finish("Close")
    console_lab.data("fault", "restart", "node3", apart=True)
    expect(ui.row("node3")).to_contain_text("Up")


def test_quick_migration_drain_and_preferred_owners(ui, console_lab) -> None:
    target = other_node(console_lab)
    quick = "Quick migrate virtual machine to another node"
    ui.menu(ui.row("sql01"), quick, f"Quick migrate to node {target}")
    expect(ui.row("sql01")).to_contain_text(re.compile(f"Online\\s*{target}"))

    ui.menu(ui.row("sql01"), "Properties")
    ui.tick(target)
    ui.tick("node3")
    ui.page.keyboard.press("Alt+ArrowUp")
    expect(ui.dialog.get_by_role("checkbox").nth(1)).to_have_accessible_name("node3")
    expect(ui.dialog.get_by_role("checkbox").nth(1)).to_be_focused()
    ui.page.keyboard.press("Alt+ArrowUp")
    ui.finish()
    assert console_lab.data("group", "show", "sql01")["preferred_owners"] == ["node3", target]

    ui.select("Nodes", target)
    ui.action("Pause and drain")
    expect(ui.migrations).to_contain_text("sql01 migrated to node3")
    ui.action("Resume")
    expect(ui.actions.get_by_role("button", name="Resume", exact=True)).to_be_disabled()


def test_keyboard_alone_migrates_a_vm(ui, console_lab) -> None:
    keys, before = ui.page.keyboard, console_lab.data("vm", "show", "sql01")["node"]

    def press_until_focused(key: str, target) -> None:
        expect(target).to_be_visible()
        for _ in range(30):
            if target.evaluate("(element) => element === document.activeElement"):
                return
            keys.press(key)
        pytest.fail(f"{key} does not reach {target}")

    press_until_focused("ArrowDown", ui.item("Nodes"))
    if ui.item("Nodes").get_attribute("aria-expanded") == "true":
        keys.press("ArrowLeft")
    expect(ui.item(before)).to_have_count(0)
    keys.press("ArrowRight")
    press_until_focused("ArrowDown", ui.item(before))
    keys.press("Enter")
    expect(ui.title).to_have_text(before)
    press_until_focused("Tab", ui.centre.locator("tbody tr").first)
    press_until_focused("ArrowDown", ui.row("sql01"))
    keys.press("Shift+F10")
    expect(ui.entry("Start")).to_be_focused()
    keys.press("Escape")
    expect(ui.row("sql01")).to_be_focused()
    keys.press("Shift+F10")
    press_until_focused("ArrowDown", ui.entry(LIVE_MIGRATE))
    keys.press("ArrowRight")
    press_until_focused("ArrowDown", ui.entry("Choose node and rate limit"))
    keys.press("Enter")
    press_until_focused("Tab", ui.dialog.get_by_role("button", name="Migrate"))
    keys.press("Enter")

    expect(ui.row("sql01")).to_have_count(0)
    assert console_lab.data("vm", "show", "sql01")["node"] != before


def test_quorum_wizard_names_the_witness_disk(ui) -> None:
    ui.menu(ui.item("operation"), "More Actions", "Configure Cluster Quorum Settings")
    ui.next("Select Quorum Configuration")
    ui.dialog.get_by_role("radio", name="Node and Disk Majority").click()
    ui.next("Configure Storage Witness", "Confirmation")

    expect(ui.dialog.get_by_role("definition").last).to_have_text(re.compile(r"Disk \d \(8 MiB\)"))
    ui.finish("Cancel")


def test_quorum_wizard_sets_a_file_share_witness(ui, console_lab, tmp_path) -> None:
    ui.menu(ui.item("operation"), "More Actions", "Configure Cluster Quorum Settings")
    ui.next("Select Quorum Configuration")
    ui.dialog.get_by_role("radio", name="Node and File Share Majority").click()
    ui.next("Configure File Share Witness")
    ui.dialog.get_by_label("Shared Folder Path").fill(str(tmp_path))
    ui.next("Confirmation", "Summary")
    expect(ui.dialog.locator(".hv-note.good")).to_contain_text("File Share Majority")
    ui.finish("Finish")

    assert console_lab.data("quorum", "show")["witness"]["path"] == str(tmp_path)
    # A change of votes is followed by a quiet period, in which the next one is refused.
    wait_for(
        lambda: console_lab.run("quorum", "set", "NodeMajority", "--json")[1],
        lambda output: "view-pending" not in output,
        within_s=60,
    )
    assert console_lab.data("quorum", "show")["mode"] == "NodeMajority"


# Failures


def test_killed_coordinator_marks_the_data_as_stale_until_it_is_back(ui, console_lab) -> None:
    contact = ui.page.get_by_role("banner").get_by_role("status")
    console_lab.data("fault", "kill", "coordinator")

    expect(ui.page.get_by_role("alert").filter(has_text="No coordinator answers")).to_be_visible()
    expect(contact).to_have_text("Out of date")
    expect(ui.row("sql01")).to_be_visible()

    console_lab.data("fault", "restart", "coordinator", apart=True)
    expect(contact).to_have_text("Live")
    expect(ui.page.get_by_text("leads the cluster again")).to_be_visible()


def test_killed_node_is_down_and_its_vm_fails_over(ui, console_lab) -> None:
    owner = console_lab.data("vm", "show", "sql01")["node"]
    console_lab.data("fault", "kill", owner)

    expect(ui.row("sql01")).to_contain_text(re.compile(f"Online\\s*(?!{owner})node"))
    ui.menu(ui.row("sql01"), LIVE_MIGRATE)
    expect(ui.entry(f"Live migrate to node {owner}")).to_be_disabled()
    ui.select("Nodes")
    expect(ui.row(owner)).to_contain_text("Down")


def test_lost_quorum_is_explained_and_can_be_forced(ui, console_lab) -> None:
    up = [node["name"] for node in console_lab.data("status")["nodes"] if node["state"] == "Up"]
    for node in up[1:]:
        console_lab.data("fault", "kill", node)

    banner = ui.page.get_by_role("alert").filter(has_text="The cluster has no quorum")
    expect(banner).to_contain_text("1 vote present, 2 needed")
    expect(ui.page.get_by_role("banner")).to_contain_text("Out of date")

    banner.get_by_role("button", name="Force Cluster Start").click()
    ui.press("Force Cluster Start")
    expect(ui.dialog.get_by_text("and then confirm it")).to_be_visible()
    ui.tick("I have checked that no other node runs")
    ui.finish("Force Cluster Start")
    expect(banner).to_have_count(0)
    assert console_lab.data("quorum", "show")["forced"]


def test_switch_is_created_and_an_adapter_is_connected_to_it(ui, console_lab) -> None:
    console_lab.data("vm", "create", "net01", "--memory", "4MiB", "--off", "--node", "node1")
    ui.select("Nodes")
    ui.menu(ui.row("node1"), "Virtual Switch Manager")
    ui.press("Add virtual switch...")
    ui.dialog.get_by_label("Name", exact=True).fill("lab")
    ui.choose("Connection type", "Private")
    ui.press("OK")
    expect(ui.dialog).to_contain_text("lab, Private")
    ui.finish("Close")

    ui.select(SERVICES)
    ui.menu(ui.row("net01"), "Network adapters")
    ui.press("Edit...")
    ui.choose("Virtual network", "lab")
    ui.dialog.get_by_label("VLAN ID", exact=True).fill("20")
    ui.press("OK")
    expect(ui.dialog).to_contain_text("switch lab, no MAC address yet, access VLAN 20")
    ui.finish("Close")
    console_lab.data("vm", "delete", "net01")
