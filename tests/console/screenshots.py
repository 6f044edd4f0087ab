"""Take screenshots of the console.

python -m tests.console.screenshots FOLDER    every view, light and dark, 1366 and 1920 pixels wide
python -m tests.console.screenshots --readme  the pictures in docs/images/
"""

import argparse
import re
import tempfile
from collections.abc import Callable
from pathlib import Path

from playwright.sync_api import expect

from console.model.menus import LIVE_MIGRATE
from tests.console import live_screenshots
from tests.console.driver import Console, ConsoleLab, chromium, open_console, running_lab
from tests.console.live_steps import post

IMAGES = Path(__file__).parents[2] / "docs/images"
TOPOLOGY = """\
name: demo
networks:
  management: {subnet: 10.0.1.0/24, gateway: true}
  migration: {subnet: 10.0.2.0/24}
  csv: {subnet: 10.0.3.0/24, metric: 900}
nodes:
  node1: {memory: 1GiB, switches: [external]}
  node2: {memory: 1GiB, switches: [external]}
  node3: {memory: 1GiB, switches: [external]}
  node4: {memory: 1GiB, switches: [external]}
quorum: {witness: {disk: quorum1}}
san:
  networks: [csv]
  luns:
    - {name: data1, size: 1GiB, use: volume}
    - {name: data2, size: 1GiB}
    - {name: quorum1, size: 64MiB}
vms:
  sql01: {memory: 128MiB, node: node1, workload: "hotspot:rate=1MB/s,set=16MiB"}
  web01: {memory: 32MiB, node: node1}
  web02: {memory: 32MiB, node: node2, workload: service, switch: external}
  files01: {memory: 64MiB, node: node3}
  dc01: {memory: 32MiB, node: node4}
"""

Shoot = Callable[[str], None]
SERVICES = "Services and applications"


def wait_until_drawn(ui: Console) -> None:
    expect(ui.centre).not_to_contain_text("…")
    ui.page.evaluate("document.fonts.ready")
    ui.page.wait_for_timeout(350)  # for transitions


def views(ui: Console, shoot: Shoot) -> None:
    """Every entry of the tree down to the folders, and one object of each kind."""
    for item in ui.page.get_by_role("treeitem").all():
        name = item.get_attribute("aria-label")
        ui.select(name)
        shoot(name)
    for folder, name in (
        (SERVICES, "sql01"),
        (SERVICES, "test01"),
        ("Nodes", "node1"),
        ("Cluster Shared Volumes", "Volume1"),
        ("Storage", "Cluster Disk 1"),
        ("Networks", "migration"),
    ):
        ui.select(folder)
        ui.row(name).locator("td").first.dblclick()
        expect(ui.title).to_have_text(name)
        shoot(name)


def dialogs(ui: Console, shoot: Shoot) -> None:
    def shoot_and_close(name: str) -> None:
        expect(ui.dialog).to_be_visible()
        shoot(f"dialog {name}")
        ui.dialog.get_by_role("button", name=re.compile("^(Cancel|Close)$")).click()
        expect(ui.page.get_by_role("dialog")).to_have_count(0)

    ui.select(SERVICES)
    ui.action("New virtual machine")
    ui.dialog.get_by_label("Memory").fill("plenty")
    ui.press("Create")
    expect(ui.dialog.get_by_role("alert")).to_be_visible()
    shoot_and_close("new vm refused")
    ui.action("Configure a Service or Application")
    ui.next("Select Service or Application", "Select Virtual Machine")
    shoot_and_close("high availability")
    ui.menu(ui.row("sql01"), "Properties")
    ui.dialog.get_by_role("tab", name="Failover").wait_for()
    shoot("dialog preferred owners")
    ui.dialog.get_by_role("tab", name="Network for live migration").click()
    ui.tick("migration")
    ui.tick("management")
    shoot_and_close("network for live migration")
    ui.menu(ui.row("test01"), "Settings")
    ui.dialog.get_by_role("tab", name="Hard Drives").click()
    shoot("dialog hard drives")
    ui.dialog.get_by_role("tab", name="Processor").click()
    shoot_and_close("settings")
    ui.menu(ui.row("sql01"), LIVE_MIGRATE, "Choose node and rate limit")
    shoot_and_close("migrate")
    ui.menu(ui.row("sql01"), "Turn off")
    shoot_and_close("turn off")
    ui.menu(ui.item("Cluster Shared Volumes"), "Add storage")
    shoot_and_close("add storage")
    cluster = ui.page.locator("[role=treeitem][aria-level='2']")
    ui.menu(cluster, "Properties")
    shoot_and_close("cluster properties")
    ui.menu(cluster, "View Validation Report")
    shoot_and_close("validation report")
    ui.menu(cluster, "More Actions", "Configure Cluster Quorum Settings")
    ui.next("Select Quorum Configuration")
    shoot_and_close("quorum")


def migration(ui: Console, lab: ConsoleLab, shoot: Shoot) -> None:
    """A migration in progress, with the menu that starts another."""
    ui.select("Nodes", "node1")
    ui.select(SERVICES, "sql01")
    ui.select(SERVICES)
    ui.menu(ui.row("sql01"), LIVE_MIGRATE, "Choose node and rate limit")
    ui.choose("Destination node", "node2")
    ui.dialog.get_by_role("radio", name="Another limit").click()
    ui.dialog.get_by_label("Limit", exact=True).fill("2MB/s")  # enough time on a busy machine
    ui.finish("Migrate")
    ui.menu(ui.row("web02"), LIVE_MIGRATE)
    ui.entry("Live migrate to node node4").hover()
    expect(ui.row("sql01")).to_contain_text(re.compile("Migrating, [2-9][0-9]%"))
    shoot("migration")
    ui.page.keyboard.press("Escape")
    ui.migrations.get_by_role("button", name="Cancel").click()
    expect(ui.migrations).to_contain_text("cancelled")


def outage(ui: Console, lab: ConsoleLab, shoot: Shoot) -> None:
    lab.data("fault", "kill", "coordinator", apart=True)
    expect(ui.page.get_by_role("alert").filter(has_text="No coordinator answers")).to_be_visible()
    shoot("no coordinator")
    lab.data("fault", "restart", "coordinator", apart=True)
    expect(ui.page.get_by_role("alert")).to_have_count(0)


def take_all(ui: Console, lab: ConsoleLab, folder: Path, only: str | None) -> None:
    def shoot(name: str) -> None:
        stem = re.sub(r"\W+", "-", name.lower())
        wait_until_drawn(ui)
        for width, height in ((1920, 1080), (1366, 768)):
            ui.page.set_viewport_size({"width": width, "height": height})
            for theme in ("dark", "light"):
                ui.page.emulate_media(color_scheme=theme)
                expect(ui.page.locator(f"body.body--{theme}")).to_be_attached()
                path = folder / f"{stem}-{theme}-{width}.png"
                ui.page.screenshot(path=path, animations="disabled")

    folder.mkdir(parents=True, exist_ok=True)
    lab.data("validate", "--include", "Network", apart=True)
    lab.data("migrate", "web01", "--to", "node3", apart=True)
    expect(ui.migrations).to_be_empty()
    if only in (None, "views"):
        views(ui, shoot)
    if only in (None, "dialogs"):
        dialogs(ui, shoot)
        migration(ui, lab, shoot)
        outage(ui, lab, shoot)
    if only in (None, "live"):
        live_screenshots.watched_migration(ui, lab, shoot)
        live_screenshots.faults(ui, shoot)
    if only in (None, "client"):
        live_screenshots.client(ui, shoot)
    if only in (None, "quorum"):
        live_screenshots.no_quorum(ui, lab, shoot)


def take_doc_images(ui: Console, lab: ConsoleLab) -> None:
    def shoot(name: str) -> None:
        wait_until_drawn(ui)
        ui.page.screenshot(path=IMAGES / f"{name}.png", animations="disabled")

    ui.page.set_viewport_size({"width": 1280, "height": 720})
    migration(ui, lab, lambda _: shoot("console"))
    ui.migrations.get_by_role("button", name="Dismiss").click()
    ui.page.set_viewport_size({"width": 1366, "height": 888})
    workload = "uniform:rate=6MB/s,set=96MiB"
    post(lab, "/vms", name="erp01", memory="128MiB", node="node2", workload=workload)
    expect(ui.row("erp01")).to_contain_text("Online")
    ui.select("Live Migrations")
    post(lab, "/vms/erp01/migrate", to="node4", rate="10MB/s")
    expect(ui.centre.last).to_contain_text("Round 1, after", timeout=60_000)
    shoot("migration")


def main() -> None:
    parser = argparse.ArgumentParser(description="Take screenshots of the console.")
    where = parser.add_mutually_exclusive_group(required=True)
    where.add_argument("folder", nargs="?", type=Path, help="folder for all views")
    where.add_argument("--readme", action="store_true", help="make the pictures of the docs")
    parts = ("views", "dialogs", "live", "client", "quorum")
    parser.add_argument("--only", choices=parts, help="take only this part")
    args = parser.parse_args()
    with (
        tempfile.TemporaryDirectory() as home,
        running_lab(Path(home), TOPOLOGY, "--relay") as lab,
        chromium() as browser,
        open_console(browser, lab.url) as ui,
    ):
        if args.readme:
            take_doc_images(ui, lab)
        else:
            lab.data("vm", "create", "test01", "--memory", "32MiB", "--no-ha", "--off")
            take_all(ui, lab, args.folder, args.only)


if __name__ == "__main__":
    main()
